#include "lib/settings/settings_value.h"

#include "lib/base/secret.h"
#include "lib/net/address.h"
#include "lib/settings/settings_show.h"
#include "lib/settings/settings_url.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* --- error messages ---
 *
 * They never contain the value: it may be a password in the wrong place. */

static bool set_problem(struct value_problem *problem, const struct option *option, const char *why)
{
    snprintf(problem->text, sizeof problem->text, "%s: %s", option->name, why);
    return false;
}

static bool reject_value(const struct option *option, struct value_problem *problem)
{
    char expected[128];

    option_show_expected(option, expected, sizeof expected);
    snprintf(problem->text, sizeof problem->text, "%s: expected %s", option->name, expected);
    return false;
}

/* Whether the value would be valid without its quotes. */
static bool is_valid_unquoted(const struct option *option, const struct conf_value *value)
{
    struct bytes text = bytes_of(value->text, value->text_len);
    int64_t number;
    bool boolean;

    if (value->kind != CONF_STRING)
        return false;
    if (option->type == OPTION_BOOL)
        return conf_parse_bool(text, &boolean);
    return (option->type == OPTION_INTEGER || option->type == OPTION_SIZE) &&
           conf_parse_integer(text, &number);
}

static bool reject_type(const struct option *option, const struct conf_value *value,
                        struct value_problem *problem)
{
    char expected[128];

    option_show_expected(option, expected, sizeof expected);
    snprintf(problem->text, sizeof problem->text, "%s: expected %s, but got %s%s", option->name,
             expected, conf_kind_name(value->kind),
             is_valid_unquoted(option, value) ? "; remove the quotes" : "");
    return false;
}

/* --- setting an option --- */

static bool set_number(const struct option *option, struct options *options, int64_t number,
                       struct value_problem *problem)
{
    if (number == 0 && option->zero_is_default)
        number = option->default_number;
    if (number > option->max && option->is_capped) {
        char max[32];

        number = option->max;
        option_show_number(option, number, max, sizeof max);
        snprintf(problem->text, sizeof problem->text, "%s: lowered to the maximum, %s",
                 option->name, max);
    }
    if (number < option->min || number > option->max)
        return reject_value(option, problem);
    *(int64_t *)option_field(option, options) = number;
    return true;
}

static bool set_text(const struct option *option, struct options *options, const char *text,
                     struct value_problem *problem)
{
    const char *error = option->is_secret ? secret_check_placeholder(bytes_of_str(text)) : nullptr;

    if (error != nullptr)
        return set_problem(problem, option, error);
    return option_put_text(option, options, text) || set_problem(problem, option, "out of memory");
}

static bool set_choice(const struct option *option, struct options *options, const char *text,
                       struct value_problem *problem)
{
    const char *list = option->choices;
    struct bytes name;

    for (int64_t number = 0; next_word(&list, &name); number++) {
        if (bytes_equal_nocase(name, text)) {
            *(int64_t *)option_field(option, options) = number;
            return true;
        }
    }
    return reject_value(option, problem);
}

/* An empty text removes the address. */
static bool set_address(const struct option *option, struct options *options, const char *text,
                        struct value_problem *problem)
{
    struct address address = {.host = "-", .port = SETTINGS_URL_PORT_NONE};
    struct net_error error;

    if (text[0] != '\0' &&
        !address_parse(bytes_of_str(text), SETTINGS_URL_PORT_NONE, &address, &error))
        return reject_value(option, problem);
    if (address.host[0] == '\0' || address.port == 0 || address.port == ADDRESS_PORT_ANY)
        return reject_value(option, problem);
    if (strchr(address.host, '%') != NULL && strchr(address.host, ':') == NULL)
        return reject_value(option, problem); /* only IPv6 addresses may contain a scope, "%eth0" */
    return set_text(option, options, text, problem);
}

/* Sets the host and port that belong to <option>. Without a host, only the port. */
static bool set_host_and_port(const struct settings_program *program, const struct option *option,
                              struct options *options, const struct address *address,
                              struct value_problem *problem)
{
    return (address->host[0] == '\0' ||
            set_text(option_sibling(program, option, "host"), options, address->host, problem)) &&
           set_number(option_sibling(program, option, "port"), options, address->port, problem);
}

static bool set_listen(const struct settings_program *program, const struct option *option,
                       struct options *options, const char *text, struct value_problem *problem)
{
    struct address address;
    struct net_error error;

    if (!address_parse(bytes_of_str(text), SETTINGS_URL_PORT_NONE, &address, &error) ||
        address.port == SETTINGS_URL_PORT_NONE)
        return reject_value(option, problem);
    return set_host_and_port(program, option, options, &address, problem);
}

/* Credentials in the URL of a flag replace those of the configuration file. */
static bool set_authorization(const struct settings_program *program, const struct option *option,
                              struct options *options, const struct settings_url *url,
                              struct value_problem *problem)
{
    const struct option *user = option_sibling(program, option, "authorization.user");
    const struct option *file = option_sibling(program, option, "authorization.password_file");

    if (file != NULL && !set_text(file, options, "", problem))
        return false;
    return set_text(user, options, url->user, problem) &&
           set_text(option_sibling(program, option, "authorization.password"), options,
                    url->password, problem);
}

/* An empty URL closes the port; that of the cluster also leaves the cluster. */
static bool set_listen_url(const struct settings_program *program, const struct option *option,
                           struct options *options, const char *text, struct value_problem *problem)
{
    bool may_have_user = option_sibling(program, option, "authorization.user") != NULL;
    const struct option *routes = option_sibling(program, option, "routes");
    const struct option *lookupd = option_by_name(program, "lookupd");
    struct bytes bytes = bytes_of_str(text);
    struct settings_url url = {.address.port = 0};
    const char *why = bytes.len == 0 ? NULL : settings_url_read(bytes, &url);

    if (why == NULL && url.address.port == SETTINGS_URL_PORT_NONE)
        why = "the URL has no port";
    if (why == NULL && url.has_user && !may_have_user)
        why = "this port has no users; remove the user from the URL";
    if (why == NULL && url.has_user && !url.has_password)
        why = "the URL has a user but no password";
    if (why != NULL)
        return set_problem(problem, option, why);
    if (bytes.len == 0 && routes != NULL) {
        option_clear(routes, options); /* with these, a node is in a cluster even without a port */
        if (lookupd != NULL)
            option_clear(lookupd, options);
    }
    return set_host_and_port(program, option, options, &url.address, problem) &&
           (!url.has_user || set_authorization(program, option, options, &url, problem));
}

/* Returns NULL, or an error message. */
static const char *add_seed(const struct option *option, struct options *options, struct bytes text)
{
    struct seed_list *list = option_field(option, options);
    struct seed_url seed;
    const char *why;

    static_assert(SEEDS_MAX == 256, "the message below says so");
    if (list->count == SEEDS_MAX)
        return "too many URLs: the limit is 256";
    why = seed_url_read(text, option->default_number, &seed);
    if (why != NULL || seeds_add(list, &seed))
        return why;
    seed_url_free(&seed);
    return "out of memory";
}

static bool add_seed_from_conf(const struct option *option, struct options *options,
                               const struct conf_value *value, struct value_problem *problem)
{
    const char *why = "expected a URL such as \"nats-route://host:6222\"";

    if (value->kind == CONF_STRING)
        why = add_seed(option, options, bytes_of_str(value->text));
    return why == NULL || set_problem(problem, option, why);
}

static bool add_word(const struct option *option, struct options *options, const char *word,
                     struct value_problem *problem)
{
    const char *why = option->check_word == NULL ? NULL : option->check_word(word);

    if (option->splits_words && word[strspn(word, " \t\r\n")] == '\0')
        return true;
    if (!option->splits_words && (word[0] == '\0' || strpbrk(word, " \t\r\n") != NULL))
        why = "expected words without spaces";
    else if (why != NULL && option->skips_unsupported_words) {
        set_problem(problem, option, why);
        return true;
    }
    if (why == NULL && !option_add_word(option, options, word))
        why = "the list is too long";
    return why == NULL || set_problem(problem, option, why);
}

/* Sets a list from URLs with commas or spaces between them. An empty text empties it. */
static bool set_seeds(const struct option *option, struct options *options, const char *text,
                      struct value_problem *problem)
{
    option_clear(option, options);
    for (text += strspn(text, ", "); *text != '\0'; text += strspn(text, ", ")) {
        const struct seed_list *list = option_field(option, options);
        size_t len = strcspn(text, ", ");
        const char *why = add_seed(option, options, bytes_of(text, len));

        if (why != NULL) {
            snprintf(problem->text, sizeof problem->text, "%s: URL %d: %s", option->name,
                     (int)list->count + 1, why);
            return false;
        }
        text += len;
    }
    return true;
}

/* Sets the number that the word <text> stands for. False if there is no such word. */
static bool set_from_word(const struct option *option, struct options *options, const char *text)
{
    for (const struct option_word *word = option->words; word != NULL && word->name != NULL;
         word++) {
        if (strcasecmp(word->name, text) == 0) {
            *(int64_t *)option_field(option, options) = word->number;
            return true;
        }
    }
    return false;
}

static bool set_duration(const struct option *option, struct options *options, const char *text,
                         struct value_problem *problem)
{
    int64_t ns;

    if (set_from_word(option, options, text))
        return true;
    return conf_parse_duration(bytes_of_str(text), &ns) ? set_number(option, options, ns, problem)
                                                        : reject_value(option, problem);
}

/* Sets an option whose value is a text, in a configuration file or a flag. */
static bool set_from_text(const struct option *option, struct options *options, const char *text,
                          struct value_problem *problem)
{
    if (option->is_never_empty && text[0] == '\0')
        return set_problem(problem, option, "the value is empty; set one, or remove the option");
    if (option->type == OPTION_TEXT)
        return set_text(option, options, text, problem);
    if (option->type == OPTION_ADDRESS)
        return set_address(option, options, text, problem);
    if (option->type == OPTION_CHOICE)
        return set_choice(option, options, text, problem);
    assert(option->type == OPTION_DURATION);
    return set_duration(option, options, text, problem);
}

/* Some options take a bare number as seconds, as in nats-server. */
static bool set_duration_from_conf(const struct option *option, struct options *options,
                                   const struct conf_value *value, struct value_problem *problem)
{
    int64_t ns = 0;
    enum conf_duration form = conf_get_duration(value, &ns);
    enum option_seconds needed = value->kind == CONF_FLOAT ? SECONDS_ACCEPTED : SECONDS_WARNED;

    if (form == CONF_DURATION_INVALID && conf_is_text(value) && value->kind != CONF_BOOL)
        return set_from_text(option, options, value->text, problem);
    if (form == CONF_DURATION_INVALID ||
        (form == CONF_DURATION_SECONDS && option->seconds < needed))
        return reject_type(option, value, problem);
    if (!set_number(option, options, ns, problem))
        return false;
    if (form == CONF_DURATION_SECONDS && option->seconds == SECONDS_WARNED) {
        set_problem(problem, option,
                    "a number is taken as seconds; write a duration in quotes, such as \"10s\" or "
                    "\"2m\"");
    }
    return true;
}

bool option_set_from_conf(const struct settings_program *program, const struct option *option,
                          struct options *options, const struct conf_value *value,
                          struct value_problem *problem)
{
    enum option_type type = option->type;
    bool is_integer = value->kind == CONF_INTEGER;
    bool is_string = value->kind == CONF_STRING;

    problem->text[0] = '\0';
    if (option->type == OPTION_TREE) {
        *(const struct conf_value **)option_field(option, options) = value;
        return true;
    }
    if (is_string && strlen(value->text) != value->text_len)
        return set_problem(problem, option, "the value must not contain NUL bytes");
    if (type == OPTION_BOOL && value->kind == CONF_BOOL) {
        *(bool *)option_field(option, options) = value->boolean;
        return true;
    }
    if ((type == OPTION_INTEGER || type == OPTION_SIZE) && is_integer)
        return set_number(option, options, value->integer, problem);
    if (value->kind == CONF_BOOL && set_from_word(option, options, value->text))
        return true;
    if (type == OPTION_DURATION)
        return set_duration_from_conf(option, options, value, problem);
    if ((type == OPTION_TEXT || type == OPTION_ADDRESS || type == OPTION_CHOICE) &&
        conf_is_text(value))
        return set_from_text(option, options, value->text, problem);
    if (type == OPTION_LISTEN && (is_string || is_integer))
        return set_listen(program, option, options, value->text, problem);
    if (type == OPTION_SEEDS && value->key == NULL) /* a member of an array */
        return add_seed_from_conf(option, options, value, problem);
    if (type == OPTION_WORDS && conf_is_text(value))
        return add_word(option, options, value->text, problem);
    return reject_type(option, value, problem);
}

bool flag_parse_bool(const char *text, bool *out)
{
    struct bytes bytes = bytes_of_str(text);

    if (strcasecmp(text, "t") == 0 || strcmp(text, "1") == 0)
        *out = true;
    else if (strcasecmp(text, "f") == 0 || strcmp(text, "0") == 0)
        *out = false;
    else
        return conf_parse_bool(bytes, out);
    return true;
}

bool option_set_from_flag(const struct settings_program *program, const struct option *option,
                          struct options *options, const char *text, struct value_problem *problem)
{
    int64_t number;

    problem->text[0] = '\0';
    if (option->type == OPTION_BOOL)
        return flag_parse_bool(text, option_field(option, options)) ||
               reject_value(option, problem);
    if (option->type == OPTION_INTEGER || option->type == OPTION_SIZE) {
        return conf_parse_integer(bytes_of_str(text), &number)
                   ? set_number(option, options, number, problem)
                   : reject_value(option, problem);
    }
    if (option->type == OPTION_LISTEN)
        return set_listen_url(program, option, options, text, problem);
    if (option->type == OPTION_SEEDS)
        return set_seeds(option, options, text, problem);
    return set_from_text(option, options, text, problem);
}
