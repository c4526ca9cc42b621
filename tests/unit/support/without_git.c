/* Criterion starts libgit2 in the process of each test case, and libgit2 then reads all CA certificates of the system.
 * That takes longer than most tests. Only the assertions of criterion/new/assert.h need the library, and no test uses
 * them. So these functions replace those of libgit2. */
int git_libgit2_init(void);
int git_libgit2_shutdown(void);

int git_libgit2_init(void)
{
    return 1;
}

int git_libgit2_shutdown(void)
{
    return 0;
}
