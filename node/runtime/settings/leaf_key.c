#include "node/runtime/settings/leaf_key.h"

#include "lib/base/text_file.h"
#include "node/config/options.h"

/* Errors do not contain the path: it may be a seed, with a typing error. */
static bool read_file(struct user_key *key, const char *path, bool has_jwt, struct net_error *error)
{
    const char *reason;
    TEXT_FILE_AUTO char *text =
        text_file_read(path, USER_KEY_FILE_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
    const char *missing;

    if (text == NULL) {
        net_error_set(error, "cannot read the file in %s: %s", has_jwt ? "credentials" : "nkey",
                      reason);
        return false;
    }
    missing = user_key_read(key, bytes_of_str(text), has_jwt);
    if (missing != NULL)
        net_error_set(error, "the file in %s contains no %s", has_jwt ? "credentials" : "nkey",
                      missing);
    return missing == NULL;
}

/* The option nkey is either a seed, or the path of a file with one. user_key_read() returns NULL on success. */
bool leaf_key_load(struct user_key *key, const struct leaf_remote *remote, struct net_error *error)
{
    *key = (struct user_key){.jwt = NULL};
    if (remote->credentials != NULL)
        return read_file(key, remote->credentials, true, error);
    if (remote->nkey == NULL || user_key_read(key, bytes_of_str(remote->nkey), false) == NULL)
        return true;
    return read_file(key, remote->nkey, false, error);
}
