#include "node/features/operator/resolver/account_files.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/text_file.h"
#include "lib/json/put.h"
#include "node/features/operator/claims/account_claims.h"
#include "node/features/operator/resolver/resolver_job.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Long jobs work in steps of this size, so the fetch for a login need not wait until they end. */
#define FILES_PER_STEP 128
#define PACK_BYTES_PER_STEP ((size_t)64 << 10)

#define HASH_BYTES crypto_hash_sha256_BYTES
#define NAME_SIZE (NKEY_TEXT_LEN + sizeof ".jwt.deleted")

/* The table's record of one file. <is_verified>: the signature of the token with this <hash> has been checked. */
struct stored {
    struct stored *older, *newer;
    int64_t expires_s; /* the last second of the token, or of a cache's ttl */
    unsigned char hash[HASH_BYTES];
    char key[NKEY_TEXT_LEN + 1];
    bool is_verified;
};

struct account_files {
    int fd;
    DIR *unread; /* the scan of the directory; NULL once all files are in the table */
    const char *system_account;
    struct table by_key;
    struct stored *oldest, *newest; /* by their last use */
    int64_t expires_s;              /* none of them expires earlier */
    unsigned char hash[HASH_BYTES]; /* the XOR of the hashes of all tokens, as in nats-server */
    char *text;                     /* see load() */
};

static int64_t now_s(void)
{
    return (int64_t)(clock_wall_ns() / CLOCK_NS_PER_SEC);
}

static const char *name_of(const char *key, const char *ending, char out[NAME_SIZE])
{
    snprintf(out, NAME_SIZE, "%.*s%s", NKEY_TEXT_LEN, key, ending);
    return out;
}

/* --- the table --------------------------------------------------------------------------------- */

static bool has_key(const void *stored, const void *key)
{
    return strcmp(((const struct stored *)stored)->key, key) == 0;
}

static struct stored *find(const struct account_files *files, const char *key)
{
    return table_find(&files->by_key, bytes_hash(bytes_of_str(key)), has_key, key);
}

static bool has_text(const struct stored *stored, struct bytes text)
{
    unsigned char hash[HASH_BYTES];

    return stored != NULL &&
           crypto_hash_sha256(hash, (const unsigned char *)text.data, text.len) == 0 &&
           memcmp(hash, stored->hash, HASH_BYTES) == 0;
}

static void toggle_hash(struct account_files *files, const struct stored *stored)
{
    for (size_t i = 0; i < HASH_BYTES; i++)
        files->hash[i] ^= stored->hash[i];
}

/* Accepts NULL. */
static void forget(struct account_files *files, struct stored *stored)
{
    if (stored == NULL)
        return;
    toggle_hash(files, stored);
    table_remove(&files->by_key, bytes_hash(bytes_of_str(stored->key)), stored);
    QUEUE_REMOVE(files, stored);
    free(stored);
}

static void note_use(struct account_files *files, const struct resolver_job *job,
                     struct stored *stored)
{
    int64_t ttl_ns = job->trust->resolver.ttl_ns;

    QUEUE_REMOVE(files, stored);
    QUEUE_ADD(files, stored);
    if (ttl_ns > 0)
        stored->expires_s = now_s() + ttl_ns / (int64_t)CLOCK_NS_PER_SEC;
    if (stored->expires_s < files->expires_s)
        files->expires_s = stored->expires_s;
}

/* Records that the file of job->key contains <text>. NULL when out of memory. */
static struct stored *remember(struct account_files *files, const struct resolver_job *job,
                               struct bytes text, int64_t expires_s)
{
    struct stored *stored = find(files, job->key);

    if (stored == NULL) {
        stored = calloc(1, sizeof *stored);
        if (stored == NULL ||
            !table_add(&files->by_key, bytes_hash(bytes_of_str(job->key)), stored)) {
            free(stored);
            return NULL;
        }
        memcpy(stored->key, job->key, sizeof stored->key);
        QUEUE_ADD(files, stored);
    }
    toggle_hash(files, stored);
    crypto_hash_sha256(stored->hash, (const unsigned char *)text.data, text.len);
    toggle_hash(files, stored);
    stored->is_verified = false;
    stored->expires_s = expires_s > 0 ? expires_s : INT64_MAX;
    note_use(files, job, stored);
    return stored;
}

/* --- files ------------------------------------------------------------------------------------- */

/* Reads the token of job->key into files->text, and returns its record, or NULL if there is no trusted token. Another
 * process may have changed the file, so the record is renewed if the hash differs. The signature is checked only with
 * <verifies>. */
static struct stored *load(struct account_files *files, struct resolver_job *job, bool verifies)
{
    struct stored *stored = find(files, job->key);
    const char *error = NULL;
    struct nats_jwt jwt = {0};
    char name[NAME_SIZE];

    if (!nkey_is_valid(NKEY_ACCOUNT, job->key))
        return NULL;
    free(files->text);
    files->text = text_file_read_at(files->fd, name_of(job->key, ".jwt", name), NATS_JWT_BYTES_MAX,
                                    TEXT_FILE_REGULAR, &error);
    if (files->text == NULL) {
        if (errno == ENOENT)
            forget(files, stored);
        else
            log_ratelimited(LOG_ERROR, "resolver.read_failed", "account=%s reason=\"%s\"", job->key,
                            error);
        return NULL;
    }
    if (!has_text(stored, bytes_of_str(files->text)) &&
        (error = resolver_job_peek(job, bytes_of_str(files->text), &jwt)) == NULL)
        stored = remember(files, job, bytes_of_str(files->text), jwt.expires_s);
    nats_jwt_fini(&jwt);
    if (error == NULL && stored != NULL && verifies && !stored->is_verified) {
        error = nats_jwt_read(&jwt, bytes_of_str(files->text), NATS_JWT_ACCOUNT);
        nats_jwt_fini(&jwt);
        stored->is_verified = true;
    }
    if (error == NULL)
        return stored;
    log_ratelimited(LOG_WARN, "resolver.file_ignored", "file=%s.jwt reason=\"%s\"", job->key,
                    error);
    forget(files, stored);
    return NULL;
}

/* Reads some more files. False if others are left. */
static bool read_directory(struct account_files *files, const struct operator_trust *trust)
{
    struct resolver_job job = {.trust = trust};

    for (int i = 0; i < FILES_PER_STEP && files->unread != NULL; i++) {
        const struct dirent *entry = readdir(files->unread);

        if (entry == NULL) {
            closedir(files->unread);
            files->unread = NULL;
            log_event(LOG_INFO, "resolver.directory_read", "accounts=%u",
                      table_count(&files->by_key));
        } else if (strlen(entry->d_name) > NKEY_TEXT_LEN &&
                   strcmp(entry->d_name + NKEY_TEXT_LEN, ".jwt") == 0) {
            memcpy(job.key, entry->d_name, NKEY_TEXT_LEN);
            load(files, &job, false);
        }
    }
    return files->unread == NULL;
}

/* The next two return NULL, or the reason why they have failed. */
static const char *remove_file(struct account_files *files, const char *key, bool is_hard)
{
    char name[NAME_SIZE];
    char deleted[NAME_SIZE];
    int result = is_hard ? unlinkat(files->fd, name_of(key, ".jwt", name), 0)
                         : renameat(files->fd, name_of(key, ".jwt", name), files->fd,
                                    name_of(key, ".jwt.deleted", deleted));
    const char *error = result == 0 || errno == ENOENT ? NULL : strerror(errno);

    forget(files, find(files, key));
    return error;
}

static const char *write_file(struct account_files *files, const char *key, struct bytes text)
{
    char name[NAME_SIZE];
    char unfinished[NAME_SIZE];
    int fd = openat(files->fd, name_of(key, ".new", unfinished),
                    O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    const char *error;
    ssize_t len = 0;

    while (fd >= 0 && text.len > 0 && (len = write(fd, text.data, text.len)) > 0)
        text = bytes_after(text, (size_t)len);
    if (fd >= 0 && close(fd) == 0 && text.len == 0 &&
        renameat(files->fd, unfinished, files->fd, name_of(key, ".jwt", name)) == 0)
        return NULL;
    error = strerror(errno);
    unlinkat(files->fd, unfinished, 0);
    return error;
}

/* --- jobs -------------------------------------------------------------------------------------- */

/* Applies the option limit before a token is stored. A cache evicts the least recently used tokens, while a full
 * resolver returns false. */
static bool make_room(struct account_files *files, const struct resolver_job *job)
{
    const struct resolver_options *options = &job->trust->resolver;

    while (options->limit > 0 && !read_directory(files, job->trust))
        continue;
    while (options->limit > 0 && table_count(&files->by_key) >= options->limit &&
           find(files, job->key) == NULL) {
        if (options->type == RESOLVER_FULL)
            return false;
        remove_file(files, files->oldest->key, true);
    }
    return true;
}

/* Stores job->in, which resolver_job_read() has accepted. */
static void store(struct account_files *files, struct resolver_job *job)
{
    struct bytes text = buffer_bytes(&job->in);
    const char *error =
        make_room(files, job) ? write_file(files, job->key, text) : "jwt store is full";
    struct stored *stored;

    if (error != NULL) {
        log_ratelimited(LOG_ERROR, "resolver.write_failed", "account=%s reason=\"%s\"", job->key,
                        error);
        job->error = error;
        return;
    }
    stored = remember(files, job, text, job->claims->expires_s);
    if (stored != NULL)
        stored->is_verified = true;
}

/* Stores job->in if it is newer than the stored token. As in nats-server, that means that it has another id ("jti"),
 * and was not issued earlier. */
static void merge(struct account_files *files, struct resolver_job *job)
{
    struct nats_jwt given;
    struct nats_jwt own = {0};
    bool is_newer;

    if (has_text(find(files, job->key), buffer_bytes(&job->in)))
        return;
    job->error = resolver_job_peek(job, buffer_bytes(&job->in), &given);
    is_newer =
        job->error == NULL && (load(files, job, true) == NULL ||
                               resolver_job_peek(job, bytes_of_str(files->text), &own) != NULL ||
                               (strcmp(given.id, own.id) != 0 && given.issued_s >= own.issued_s));
    nats_jwt_fini(&given);
    nats_jwt_fini(&own);
    if (is_newer && resolver_job_read(job, buffer_bytes(&job->in)))
        store(files, job);
}

static void fetch(struct account_files *files, struct resolver_job *job)
{
    struct stored *stored;

    if (job->in.len > 0)
        merge(files, job);
    if (job->claims != NULL || (stored = load(files, job, false)) == NULL)
        return;
    if (resolver_job_read(job, bytes_of_str(files->text)))
        stored->is_verified = true;
    note_use(files, job, stored);
}

/* Stores a pushed token. A cache skips accounts that are not in use, unless it has a file for the account. That file
 * would otherwise give the next login an outdated token. */
static void update(struct account_files *files, struct resolver_job *job)
{
    if (!resolver_job_read(job, buffer_bytes(&job->in)))
        return;
    job->is_skipped = job->is_skipped && load(files, job, false) == NULL;
    if (!job->is_skipped)
        store(files, job);
}

static const char *check_deletion(const struct account_files *files, const struct resolver_job *job,
                                  const struct nats_jwt *jwt, const json_t *keys)
{
    if (job->trust->resolver.type == RESOLVER_FULL && !job->trust->resolver.allows_delete)
        return "delete must be enabled in server config";
    if (strcmp(jwt->subject, jwt->issuer) != 0)
        return "not self signed";
    if (!operator_trusts(job->trust, jwt->issuer))
        return "not trusted";
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const char *key = json_string_value(json_array_get(keys, i));

        if (!nkey_is_valid(NKEY_ACCOUNT, key))
            return "malformed request";
        if (strcmp(key, files->system_account) == 0)
            return "not allowed to delete system account";
    }
    return json_is_array(keys) ? NULL : "malformed request";
}

static void delete_accounts(struct account_files *files, struct resolver_job *job)
{
    const struct resolver_options *options = &job->trust->resolver;
    const json_t *keys;
    struct nats_jwt jwt;

    job->error = nats_jwt_read(&jwt, buffer_bytes(&job->in), NATS_JWT_GENERIC);
    if (job->error != NULL)
        return;
    snprintf(job->key, sizeof job->key, "%s", jwt.subject);
    keys = nats_jwt_member(jwt.nats, "accounts");
    job->error = check_deletion(files, job, &jwt, keys);
    for (size_t i = 0, count = job->error == NULL ? json_array_size(keys) : 0; i < count; i++) {
        const char *key = json_string_value(json_array_get(keys, i));
        const char *error =
            remove_file(files, key, options->deletes_hard || options->type == RESOLVER_CACHE);

        buffer_put_str(&job->out, key);
        job->failures += error != NULL;
        job->error = error != NULL ? error : job->error;
    }
    nats_jwt_fini(&jwt);
}

static void list(const struct account_files *files, struct resolver_job *job)
{
    json_put_open(&job->out, NULL, '[');
    for (const struct stored *stored = files->oldest; stored != NULL; stored = stored->newer)
        json_put_str(&job->out, NULL, stored->key);
    json_put_close(&job->out, ']');
}

/* Writes the next part of the answer to PACK, or nothing if the requester's hash equals ours. It starts over if the
 * table has been resized. An account may be sent twice, or be left out, if others are added or removed between two
 * steps. The next sync repairs that. */
static void pack(struct account_files *files, struct resolver_job *job)
{
    const struct stored *stored;

    if (bytes_equal(buffer_bytes(&job->in), bytes_of((const char *)files->hash, HASH_BYTES)))
        return;
    if (job->slots != table_slots(&files->by_key))
        job->at = 0;
    job->slots = table_slots(&files->by_key);
    while (!job->is_unfinished && (stored = table_next(&files->by_key, &job->at)) != NULL) {
        memcpy(job->key, stored->key, sizeof job->key);
        stored = load(files, job, true);
        if (stored != NULL && stored->expires_s >= now_s()) {
            BUFFER_FORMAT(&job->out, "%|%", bytes_of_str(job->key), bytes_of_str(files->text));
            buffer_put(&job->out, bytes_of("", 1));
        }
        job->is_unfinished = job->out.len >= PACK_BYTES_PER_STEP || job->out.has_failed ||
                             job->slots != table_slots(&files->by_key);
    }
}

static void remove_expired(struct account_files *files, struct resolver_job *job)
{
    int64_t now = now_s();
    int left = FILES_PER_STEP;

    if (files->expires_s >= now)
        return;
    files->expires_s = INT64_MAX;
    for (struct stored *stored = files->oldest, *newer; stored != NULL; stored = newer) {
        newer = stored->newer;
        if (stored->expires_s < now && left-- > 0)
            remove_file(files, stored->key, true);
        else if (stored->expires_s < files->expires_s)
            files->expires_s = stored->expires_s;
    }
    job->is_unfinished = left < 0;
}

void account_files_work(struct account_files *files, struct resolver_job *job)
{
    if ((job->kind == JOB_LIST || job->kind == JOB_PACK || job->kind == JOB_SYNC) &&
        !read_directory(files, job->trust)) {
        job->is_unfinished = true;
    } else if (job->kind == JOB_FETCH) {
        fetch(files, job);
    } else if (job->kind == JOB_MERGE) {
        merge(files, job);
    } else if (job->kind == JOB_UPDATE) {
        update(files, job);
    } else if (job->kind == JOB_DELETE) {
        delete_accounts(files, job);
    } else if (job->kind == JOB_LOOKUP && load(files, job, true) != NULL) {
        buffer_put(&job->out, bytes_of_str(files->text));
    } else if (job->kind == JOB_LIST) {
        list(files, job);
    } else if (job->kind == JOB_PACK) {
        pack(files, job);
    } else if (job->kind == JOB_SYNC) {
        remove_expired(files, job);
        if (!job->is_unfinished)
            buffer_put(&job->out, bytes_of((const char *)files->hash, HASH_BYTES));
    }
}

/* --- start and end ----------------------------------------------------------------------------- */

struct account_files *account_files_open(const char *dir, const char *system_account)
{
    struct account_files *files = calloc(1, sizeof *files);
    char path[PATH_MAX];

    if (files == NULL)
        return NULL;
    for (size_t len = 1; len <= strlen(dir) && len < sizeof path; len++) {
        snprintf(path, len + 1, "%s", dir);
        if ((dir[len] == '/' || dir[len] == '\0') && access(path, F_OK) != 0 &&
            mkdir(path, 0700) != 0 && errno != EEXIST) {
            free(files);
            return NULL;
        }
    }
    *files = (struct account_files){.fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                                    .system_account = system_account,
                                    .expires_s = INT64_MAX};
    if (files->fd >= 0 && (files->unread = opendir(dir)) != NULL)
        return files;
    account_files_close(files);
    return NULL;
}

void account_files_close(struct account_files *files)
{
    if (files == NULL)
        return;
    for (struct stored *stored = files->oldest, *newer; stored != NULL; stored = newer) {
        newer = stored->newer;
        free(stored);
    }
    if (files->unread != NULL)
        closedir(files->unread);
    if (files->fd >= 0)
        close(files->fd);
    table_fini(&files->by_key);
    free(files->text);
    free(files);
}
