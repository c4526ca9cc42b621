/* account_files: the directory of a full or cache resolver, in the layout of nats-server.
 *
 *     <dir>/<key>.jwt           the token as it was received
 *     <dir>/<key>.jwt.deleted   after a deletion, unless hard_delete is set
 *
 * A file is written under another name and then renamed, but not flushed. Files without a trusted token for their key
 * are ignored. The directory is scanned in steps, by the first job that needs all accounts. A fetch does not wait for
 * that scan, and reads its file directly. A file's signature is verified once, before the first use.
 *
 * Threads   One at a time. It blocks while it uses the disk.
 * Memory    About 150 bytes for each account. The tokens stay on the disk. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_RESOLVER_ACCOUNT_FILES_H
#define NATTER_NODE_FEATURES_OPERATOR_RESOLVER_ACCOUNT_FILES_H

struct account_files;
struct resolver_job;

/* Creates <dir> if it is missing. <system_account> cannot be deleted. NULL on failure, with errno set. */
struct account_files *account_files_open(const char *dir, const char *system_account);
void account_files_close(struct account_files *files); /* accepts NULL */

/* Does what node/features/operator/resolver/resolver_job.h describes. */
void account_files_work(struct account_files *files, struct resolver_job *job);

#endif
