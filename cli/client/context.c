#include "cli/client/context.h"

#include "cli/base/report.h"
#include "cli/client/credentials.h"
#include "cli/print/rows.h"
#include "lib/base/buffer.h"
#include "lib/base/secret.h"
#include "lib/base/system_file.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"
#include "lib/json/read.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SUFFIX ".json"
#define FILE_BYTES_MAX ((size_t)1 << 20)
#define LINKS_MAX 40 /* in a chain, as in Linux */

/* --- files ------------------------------------------------------------------------------------ */

/* Writes "<config>/nats/<rest>". False if there is no home directory, or the path is too long. */
static bool find_in_dir(char path[PATH_MAX], const char *rest)
{
    const char *config = credentials_read_variable("XDG_CONFIG_HOME");
    const char *dir = config != NULL ? config : credentials_read_variable("HOME");

    return dir != NULL && snprintf(path, PATH_MAX, "%s%s/nats/%s", dir,
                                   config != NULL ? "" : "/.config", rest) < PATH_MAX;
}

static bool is_name(const char *name)
{
    return *name != '\0' && *name != '.' && strlen(name) <= CONTEXT_NAME_MAX &&
           strchr(name, '/') == NULL && strpbrk(name, "\r\n") == NULL;
}

static bool find_path(char path[PATH_MAX], const char *name)
{
    char rest[CONTEXT_NAME_MAX + 32];

    snprintf(rest, sizeof rest, "context/%s" SUFFIX, name);
    return is_name(name) && find_in_dir(path, rest);
}

/* Like find_path(), but reports the error. */
static bool require_path(char path[PATH_MAX], const char *name)
{
    if (find_path(path, name))
        return true;
    if (is_name(name))
        report_error("there is no directory for contexts: set HOME or XDG_CONFIG_HOME");
    else
        report_error("'%.60s' cannot be the name of a context", name);
    return false;
}

/* Creates the directories above <path> that are missing, for this user only. */
static bool make_dirs(char *path)
{
    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST)
            return report_error("cannot create %s: %s", path, strerror(errno));
        *slash = '/';
    }
    return true;
}

/* Follows symbolic links, also to a file that does not exist yet. Returns false and sets errno if
 * they do not end, or end at something that must not be replaced, such as /dev/null. */
static bool find_target(const char *path, char out[PATH_MAX])
{
    struct stat status;

    snprintf(out, PATH_MAX, "%s", path);
    for (int i = 0; i < LINKS_MAX; i++) {
        char target[PATH_MAX];
        const char *slash = strrchr(out, '/');
        size_t kept;
        ssize_t len;

        if (lstat(out, &status) != 0 || S_ISREG(status.st_mode))
            return true;
        len = readlink(out, target, sizeof target); /* EINVAL: neither a file nor a link */
        if (len <= 0)
            return false;
        kept = *target == '/' || slash == NULL ? 0 : (size_t)(slash + 1 - out);
        if (kept + (size_t)len >= PATH_MAX) {
            errno = ENAMETOOLONG;
            return false;
        }
        memcpy(out + kept, target, (size_t)len);
        out[kept + (size_t)len] = '\0';
    }
    errno = ELOOP;
    return false;
}

static bool is_link(const char *path)
{
    struct stat status;

    return lstat(path, &status) == 0 && S_ISLNK(status.st_mode);
}

/* Reports a device, a pipe or a directory, and returns false. */
static bool may_remove(const char *path)
{
    if (!system_file_is_special(path) || is_link(path))
        return true;
    return report_error("cannot change %s: it is not a regular file", path);
}

/* Writes <text> to a new file with mode 600, then renames it. So the old file stays if the disk
 * is full. If <path> is a link, it stays, and its target is replaced. */
static bool replace_file(char *path, struct bytes text)
{
    char target[PATH_MAX];
    char *temporary = NULL;
    bool is_written;
    int fd;

    if (!make_dirs(path))
        return false;
    if (!find_target(path, target) || asprintf(&temporary, "%s.XXXXXX", target) < 0)
        return report_error("cannot write %s: %s", path, strerror(errno));
    fd = mkostemp(temporary, O_CLOEXEC); /* with mode 600 */
    is_written = fd >= 0 && write(fd, text.data, text.len) == (ssize_t)text.len;
    if (fd >= 0 && close(fd) != 0)
        is_written = false;
    is_written = is_written && rename(temporary, target) == 0;
    if (!is_written) {
        report_error("cannot write %s: %s", target, strerror(errno));
        if (fd >= 0)
            unlink(temporary);
    }
    free(temporary);
    return is_written;
}

/* --- contexts --------------------------------------------------------------------------------- */

bool context_exists(const char *name)
{
    char path[PATH_MAX];
    struct stat status; /* of the link itself: its target may be missing */

    return find_path(path, name) && lstat(path, &status) == 0;
}

/* Like context_exists(), but reports the error. */
static bool require_context(const char *name)
{
    struct args_nearest nearest = {0};
    json_auto_t *names = NULL;

    if (context_exists(name))
        return true;
    names = context_names();
    for (size_t i = 0; i < json_array_size(names); i++)
        args_compare(&nearest, name, json_string_value(json_array_get(names, i)));
    if (nearest.known != NULL)
        return report_error("no context is called '%s' (did you mean '%s'?)", name, nearest.known);
    return report_error("no context is called '%s'; see 'natter context list'", name);
}

/* The `nats` command ignores the case of keys. Returns a new object. */
static json_t *with_lowercase_keys(json_t *object)
{
    json_t *copy = json_object();
    const char *key;
    json_t *value;

    json_object_foreach(object, key, value)
    {
        char *lowercase = strdup(key);

        for (char *at = lowercase; at != NULL && *at != '\0'; at++)
            *at = (char)tolower((unsigned char)*at);
        json_object_set(copy, lowercase, value);
        free(lowercase);
    }
    return copy;
}

static json_t *read_context_file(const char *path)
{
    const char *reason = NULL;
    TEXT_FILE_AUTO char *text = text_file_read(path, FILE_BYTES_MAX, TEXT_FILE_ANY, &reason);
    json_error_t error;
    json_auto_t *context = text == NULL ? NULL : json_loads(text, 0, &error);

    if (json_is_object(context))
        return with_lowercase_keys(context);
    /* error.text quotes the file, which may contain a password. */
    if (text != NULL && context == NULL)
        report_error("cannot read %s: line %d is not valid JSON", path, error.line);
    else
        report_error("cannot read %s: %s", path,
                     text == NULL ? reason : "it is not a JSON object {...}");
    return NULL;
}

json_t *context_load(const char *name)
{
    char path[PATH_MAX];

    return require_path(path, name) && require_context(name) ? read_context_file(path) : NULL;
}

bool context_save(const char *name, const json_t *context)
{
    char path[PATH_MAX];
    char *text = json_dumps(context, JSON_INDENT(2));
    bool is_saved =
        text != NULL && require_path(path, name) && replace_file(path, bytes_of_str(text));

    secret_free(text);
    return is_saved;
}

bool context_remove(const char *name)
{
    char path[PATH_MAX];

    if (!require_path(path, name) || !require_context(name) || !may_remove(path))
        return false;
    if (unlink(path) != 0)
        return report_error("cannot remove %s: %s", path, strerror(errno));
    return !text_equal(context_selected(), name) || context_select(NULL);
}

json_t *context_names(void)
{
    char path[PATH_MAX];
    DIR *dir = find_in_dir(path, "context") ? opendir(path) : NULL;
    json_t *names = json_array();
    const struct dirent *entry;

    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        struct bytes file = bytes_of_str(entry->d_name);

        if (file.data[0] != '.' && bytes_end_with(file, SUFFIX))
            json_array_append_new(names, json_stringn(file.data, file.len - strlen(SUFFIX)));
    }
    if (dir != NULL)
        closedir(dir);
    rows_sort(names, "", false);
    return names;
}

const char *context_selected(void)
{
    static char name[CONTEXT_NAME_MAX + 16];
    char path[PATH_MAX];
    TEXT_FILE_AUTO char *text = NULL;
    const char *reason;
    struct bytes rest;

    if (!find_in_dir(path, "context.txt"))
        return NULL;
    text = text_file_read(path, sizeof name - 1, TEXT_FILE_REGULAR, &reason);
    if (text == NULL) {
        if (errno != ENOENT && errno != ENOTDIR)
            report_notice("warning: no context is selected, because %s cannot be read: %s", path,
                          reason);
        return NULL;
    }
    rest = bytes_of_str(text);
    name[0] = '\0';
    text_copy(bytes_trim(text_take_line(&rest)), name, sizeof name);
    return *name != '\0' ? name : NULL;
}

bool context_select(const char *name)
{
    char path[PATH_MAX];

    if ((name != NULL && !require_context(name)) || !find_in_dir(path, "context.txt"))
        return false;
    if (name != NULL || is_link(path))
        return replace_file(path, bytes_of_str(name != NULL ? name : ""));
    return may_remove(path) && (unlink(path) == 0 || errno == ENOENT);
}

/* The value of a member. NULL if it is missing or empty. */
static const char *text_of(const json_t *context, const char *member)
{
    const char *text = json_read_text_or_null(context, member);

    return text != NULL && *text != '\0' ? text : NULL;
}

/* --- printing --------------------------------------------------------------------------------- */

/* Copies URLs without their users. A password may contain commas, so text before an '@' is never
 * copied, even if it looks like a URL. */
static void put_without_users(struct buffer *out, const char *urls)
{
    while (*urls != '\0') {
        const char *at = strchr(urls, '@');
        size_t len;

        urls = at != NULL ? at + 1 : urls;
        len = strchr(urls, '@') != NULL ? strcspn(urls, ",@") : strlen(urls);
        if (urls[len] == '@')
            continue; /* the password contains an '@' */
        buffer_printf(out, "%s%.*s", out->len > 0 ? ", " : "", (int)len, urls);
        urls += len + (urls[len] == ',');
    }
}

/* Removes a member, and adds its name to <secrets> if it had a value. */
static void hide(json_t *context, const char *member, json_t *secrets)
{
    if (text_of(context, member) != NULL)
        json_array_append_new(secrets, json_string(member));
    json_object_del(context, member);
}

json_t *context_without_secrets(const json_t *context)
{
    static const char *const hidden[] = {"password", "token", "user_seed", "user_jwt"};
    static const char *const urls[] = {"url", "lookupd", "socks_proxy"};
    json_t *copy = json_copy((json_t *)context);
    json_t *secrets = json_array();

    if (text_of(copy, "password") == NULL)
        hide(copy, "user", secrets); /* without a password, it is a token */
    for (size_t i = 0; i < sizeof hidden / sizeof hidden[0]; i++)
        hide(copy, hidden[i], secrets);
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        const char *url = json_read_text_or_null(copy, urls[i]);
        struct buffer shown;

        if (url == NULL)
            continue;
        if (strchr(url, '@') != NULL)
            json_array_append_new(secrets, json_string(urls[i]));
        buffer_init(&shown, SIZE_MAX);
        put_without_users(&shown, url);
        json_object_set_new(copy, urls[i],
                            json_stringn(buffer_bytes(&shown).data, buffer_bytes(&shown).len));
        buffer_fini(&shown);
    }
    json_object_set_new(copy, "secrets", secrets);
    return copy;
}

/* --- using a context -------------------------------------------------------------------------- */

/* Like text_of(), but replaces "~/" with the home directory. */
static const char *file_of(json_t *context, const char *member)
{
    const char *name = text_of(context, member);
    char room[PATH_MAX];

    if (name != NULL && text_file_expand_home(name, room) != name)
        json_object_set_new(context, member, json_string(room));
    return text_of(context, member);
}

static void fill(const char **field, const char *value)
{
    if (*field == NULL)
        *field = value;
}

/* The `nats` command uses the first of these that is set. */
static void apply_credentials(struct command_common *common, json_t *context)
{
    if (credentials_are_given(common))
        return;
    if ((common->user = text_of(context, "user")) != NULL)
        common->password = text_of(context, "password");
    else if ((common->creds = file_of(context, "creds")) == NULL &&
             (common->nkey = file_of(context, "nkey")) == NULL)
        common->token = text_of(context, "token");
}

static void apply_to_server(struct command_common *common, json_t *context)
{
    fill(&common->server, text_of(context, "url"));
    apply_credentials(common, context);
}

/* Returns false if <context> needs something that natter does not have. */
static bool check_members(const char *name, const json_t *context)
{
    static const char *const unsupported[] = {"nsc", "socks_proxy", "user_jwt"};
    static const char *const texts[] = {"url",   "lookupd", "user", "password", "token",
                                        "creds", "nkey",    "ca",   "cert",     "key"};
    const char *key;
    json_t *member;

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const json_t *value = json_object_get(context, texts[i]);

        if (value != NULL && !json_is_string(value) && !json_is_null(value))
            return report_error("in the context '%s', \"%s\" must be a string in quotes", name,
                                texts[i]);
    }
    /* The `nats` command keeps adding keys, so an unknown one matters only if it hides the server. */
    json_object_foreach((json_t *)context, key, member)
    {
        if (text_of(context, "url") == NULL &&
            text_has_word_nocase("server servers urls host address", key))
            return report_error("in the context '%s', write \"url\" instead of \"%s\"", name, key);
    }
    for (size_t i = 0; i < sizeof unsupported / sizeof unsupported[0]; i++) {
        if (text_of(context, unsupported[i]) != NULL)
            return report_error("the context '%s' uses \"%s\", which natter does not support", name,
                                unsupported[i]);
    }
    return true;
}

/* Whether an option or a variable names the server. */
static bool is_server_known(const struct command_common *common, enum command_peer peer)
{
    if (peer == COMMAND_OF_LOOKUPD)
        return common->lookupd != NULL || credentials_read_variable("NATTER_LOOKUPD") != NULL;
    return common->server != NULL || credentials_read_variable("NATS_URL") != NULL;
}

const char *context_choose(const struct command_common *common, enum command_peer peer)
{
    const char *variable = credentials_read_variable(CONTEXT_VARIABLE);

    if (common->context != NULL)
        return common->context;
    if (is_server_known(common, peer))
        return NULL;
    return variable != NULL ? variable : context_selected();
}

bool context_apply(struct command_common *common, enum command_peer peer)
{
    static json_t *kept[2]; /* options point into them; a command may use a daemon and a server */
    const char *name = context_choose(common, peer);
    json_t *context;

    /* Like --server, --lookupd may lead to another cluster, which must not get the selected context's login. */
    if (name == NULL || (common->lookupd != NULL && common->context == NULL))
        return true;
    context = kept[peer == COMMAND_OF_LOOKUPD] = context_load(name);
    if (context == NULL || !check_members(name, context))
        return false;
    if (peer == COMMAND_OF_LOOKUPD)
        fill(&common->lookupd, text_of(context, "lookupd"));
    else
        apply_to_server(common, context);
    credentials_inherit_tls(common, file_of(context, "ca"), file_of(context, "cert"),
                            file_of(context, "key"));
    return true;
}
