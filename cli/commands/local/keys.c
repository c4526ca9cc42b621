/* natter passwd, natter nkey: password hashes and NKeys for the configuration of a server. */
#include "cli/base/report.h"
#include "cli/client/credentials.h"
#include "cli/commands/local/ask.h"
#include "cli/print/output.h"
#include "lib/base/random.h"
#include "lib/login/password.h"
#include "lib/nats/user_key.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

struct keys_options {
    struct command_common common;
    const char *password;
    uint32_t cost;
    const char *type;
    const char *file;
};
static_assert(offsetof(struct keys_options, common) == 0, "common comes first");

#define FIELD(name) offsetof(struct keys_options, name)

static const struct keys_options defaults = {.cost = 11, .type = "user"};

static enum command_status print_result(const char *text)
{
    return puts(text) >= 0 && output_flush() ? COMMAND_DONE : COMMAND_FAILED;
}

/* --- passwd ----------------------------------------------------------------------------------- */

/* Returns false after reporting the error. */
static bool read_password(const struct keys_options *o, char password[ASK_SECRET_SIZE])
{
    char again[ASK_SECRET_SIZE] = "";
    bool is_same = true;

    if (o->password != NULL)
        snprintf(password, ASK_SECRET_SIZE, "%s", o->password);
    else if (ask_secret("Password", password)) {
        is_same = *password == '\0' ||
                  (ask_secret("Repeat the password", again) && strcmp(password, again) == 0);
    } else if (!ask_read_line(password, ASK_SECRET_SIZE)) {
        return false;
    }
    explicit_bzero(again, sizeof again);
    if (!is_same || *password == '\0')
        return report_error("%s", is_same ? "the password is empty" : "the passwords differ");
    if (strlen(password) > PASSWORD_BYTES_MAX)
        return report_error("the password is longer than %d bytes; bcrypt would ignore the rest",
                            PASSWORD_BYTES_MAX);
    return true;
}

static enum command_status run_passwd(const void *options)
{
    const struct keys_options *o = options;
    char password[ASK_SECRET_SIZE] = "";
    char hash[PASSWORD_HASH_SIZE];
    enum command_status status = COMMAND_FAILED;

    if (o->cost < PASSWORD_COST_MIN || o->cost > PASSWORD_COST_MAX) {
        report_error("--cost takes a number from %d to %d", PASSWORD_COST_MIN, PASSWORD_COST_MAX);
        return COMMAND_USAGE;
    }
    if (!read_password(o, password))
        status = COMMAND_USAGE;
    else if (password_make_hash(password, o->cost, hash))
        status = print_result(hash);
    else
        report_error("cannot compute the hash: %s", strerror(errno));
    explicit_bzero(password, sizeof password);
    return status;
}

static const struct args_option passwd_rows[] = {
    {'c', "cost", "N", ARGS_NUMBER, 0, FIELD(cost), "each step doubles the time of a check"},
    {'p', "pass", "PASSWORD", ARGS_SECRET, 0, FIELD(password),
     "the password; the interactive prompt is safer"},
    {'h', "help", NULL, ARGS_FLAG, 0, FIELD(common.wants_help), "print this help"},
};
static const struct args_group passwd_group = ARGS_GROUP("Options", passwd_rows);

const struct command command_passwd = {
    .name = "passwd",
    .peer = COMMAND_OF_USER,
    .summary = "generate a bcrypt hash of a password or token",
    .details = "On a terminal it asks for the password twice, and does not show it. Otherwise it\n"
               "reads one line of standard input. Put the hash into the configuration of a\n"
               "natter-node, natter-lookupd or nats-server, in place of the password; clients\n"
               "still send the password. As in `nats`, this is also 'natter server passwd'.\n",
    .examples = "  natter passwd\n"
                "  natter passwd --cost 12 <password.txt\n",
    .groups = {&passwd_group},
    .defaults = &defaults,
    .options_bytes = sizeof(struct keys_options),
    .run = run_passwd,
};

/* --- nkey ------------------------------------------------------------------------------------- */

/* Writes <line> to a new file, or to standard output if <path> is NULL. Only the user may read either. */
static bool write_seed(const char *path, struct bytes line)
{
    int fd =
        path != NULL ? open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : STDOUT_FILENO;
    struct stat file;
    bool is_written = fd >= 0 && fstat(fd, &file) == 0 &&
                      (!S_ISREG(file.st_mode) || fchmod(fd, 0600) == 0) &&
                      write(fd, line.data, line.len) == (ssize_t)line.len;

    if (path != NULL && fd >= 0 && close(fd) != 0)
        is_written = false;
    if (is_written)
        return true;
    report_error("cannot write %s: %s", path != NULL ? path : "to standard output",
                 strerror(errno));
    if (path != NULL && fd >= 0)
        unlink(path);
    return false;
}

static enum command_status run_gen(const void *options)
{
    const struct keys_options *o = options;
    uint8_t seed[NKEY_BYTES];
    char line[NKEY_SEED_TEXT_LEN + 1];
    struct user_key key;
    enum command_status status = COMMAND_FAILED;

    if (strcmp(o->type, "user") != 0) {
        report_error(
            "natter generates only keys of TYPE user, not '%.40s'; --output names the file",
            o->type);
        return COMMAND_USAGE;
    }
    if (o->file == NULL && isatty(STDOUT_FILENO)) {
        report_error("the seed is a secret, and is not shown on a terminal; add --output FILE");
        return COMMAND_USAGE;
    }
    if (!random_secure(seed, sizeof seed))
        return report_failure(COMMAND_FAILED, "cannot get random bytes: %s", strerror(errno));
    nkey_encode_seed(NKEY_USER, seed, line);
    line[NKEY_SEED_TEXT_LEN] = '\n';
    if (user_key_read(&key, bytes_of(line, sizeof line), false) == NULL &&
        write_seed(o->file, bytes_of(line, sizeof line))) {
        status = o->file != NULL ? print_result(key.public_key) : COMMAND_DONE;
        if (o->file == NULL)
            report_notice("the public key is %s", key.public_key);
    }
    user_key_fini(&key);
    explicit_bzero(seed, sizeof seed);
    explicit_bzero(line, sizeof line);
    return status;
}

static const struct args_option gen_rows[] = {
    {'o', "output", "FILE", ARGS_TEXT, 0, FIELD(file), "write the seed to this new file"},
    {'h', "help", NULL, ARGS_FLAG, 0, FIELD(common.wants_help), "print this help"},
};
static const struct args_group gen_group = ARGS_GROUP("Options", gen_rows);

const struct command command_nkey_gen = {
    .name = "nkey gen",
    .peer = COMMAND_OF_USER,
    .summary = "generate a user NKey",
    .details = "Writes the secret seed to a file that only you can read, and prints the public\n"
               "key. Clients authenticate with the file (--nkey). The configuration of the\n"
               "server has the public key: users: [{ nkey: U... }].\n"
               "\n"
               "Without --output the seed goes to standard output, unless that is a terminal,\n"
               "and the public key to standard error.\n",
    .examples = "  natter nkey gen --output ali.nk\n",
    .groups = {&gen_group},
    .operands = {{"TYPE", false, FIELD(type), "user, the only type that needs no JWTs"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct keys_options),
    .run = run_gen,
};

static enum command_status run_show(const void *options)
{
    const struct keys_options *o = options;
    enum command_status status = COMMAND_FAILED;
    struct user_key key = {.jwt = NULL};

    if (credentials_read_key(&key, "nkey show", o->file, false))
        status = print_result(key.public_key);
    user_key_fini(&key);
    return status;
}

const struct command command_nkey_show = {
    .name = "nkey show",
    .peer = COMMAND_OF_USER,
    .summary = "print the public key that belongs to a seed",
    .details = "The seed itself is never shown.\n",
    .examples = "  natter nkey show ali.nk\n",
    .groups = {&command_help_group},
    .operands = {{"FILE", true, FIELD(file), "a user's seed, or a credentials file"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct keys_options),
    .run = run_show,
};
