#include "node/broker/account/account.h"

#include <criterion/criterion.h>

/* A lock that records its calls. */
static char lock_calls[64];
static size_t lock_calls_len;

static void record_call(char c)
{
    lock_calls[lock_calls_len++] = c;
    lock_calls[lock_calls_len] = '\0';
}

static void read_begin(struct account_lock *lock)
{
    (void)lock;
    record_call('r');
}

static void write_begin(struct account_lock *lock)
{
    (void)lock;
    record_call('w');
}

static void end(struct account_lock *lock)
{
    (void)lock;
    record_call('.');
}

Test(account, begins_without_interest)
{
    struct account account;

    cr_assert(account_init(&account, bytes_of_str("$G"), NULL));
    cr_expect_str_eq(account.name, "$G");
    cr_expect_eq(account.interest.entry_count, 0);
    account_fini(&account);
}

Test(account, one_shard_needs_no_lock)
{
    struct account account;

    cr_assert(account_init(&account, bytes_of_str("$G"), NULL));
    account_read(&account);
    account_read_end(&account);
    account_write(&account);
    account_write_end(&account);
    cr_expect_str_eq(lock_calls, "");
    account_fini(&account);
}

Test(account, locks_are_forwarded_to_the_runtime)
{
    struct lock_callbacks lock = {
        .read = read_begin, .read_end = end, .write = write_begin, .write_end = end};
    struct account account;

    cr_assert(account_init(&account, bytes_of_str("$G"), &lock));
    account_read(&account);
    account_read_end(&account);
    account_write(&account);
    account_write_end(&account);
    cr_expect_str_eq(lock_calls, "r.w.");
    account_fini(&account);
}
