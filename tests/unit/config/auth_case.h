/* auth_case: builds struct auth from configuration text, and collects the errors and warnings.
 *
 * Ownership  Owns the configuration and <auth>, until end(). */
#ifndef NATTER_TESTS_UNIT_CONFIG_AUTH_CASE_H
#define NATTER_TESTS_UNIT_CONFIG_AUTH_CASE_H

#include "node/config/read/auth_build.h"
#include "node/features/operator/operator_state.h"
#include "node/features/work_queues/rules.h"

#include <criterion/criterion.h>
#include <stdio.h>

static char complaints[4096];
static char warnings[4096];
static struct conf *conf;
static struct auth *auth;

static inline void add_line(void *arg, struct conf_place place, const char *text)
{
    char *lines = arg;
    size_t len = strlen(lines);

    snprintf(lines + len, sizeof complaints - len, "%u:%u: %s\n", place.line, place.column, text);
}

static inline void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    add_line(complaints, place, text);
}

static inline void warn(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    add_line(warnings, place, text);
}

static inline void end(void)
{
    auth_free(auth);
    conf_free(conf);
    auth = NULL;
    conf = NULL;
}

static inline const char *string_at(const char *key)
{
    const struct conf_value *value = conf_find(conf_root(conf), key);

    return value == NULL ? NULL : value->text;
}

/* Builds <auth> from configuration text. "flag_user", "flag_pass" and "flag_token" stand for
 * command line flags, and "verify_and_map" for the TLS option. A "cluster" block puts the node into a cluster. On
 * failure it returns NULL, and the errors are in <complaints>. <warnings> has the warnings. */
static inline struct auth *build_auth(const char *text)
{
    struct auth_listener listener = {.complain = complain, .warn = warn};
    struct conf_error error;

    end();
    complaints[0] = warnings[0] = '\0';
    conf = conf_read_text(bytes_of_str(text), NULL, &error);
    cr_assert_not_null(conf, "%s", error.message);
    auth = auth_build(
        &(struct auth_sources){
            .authorization = conf_find(conf_root(conf), "authorization"),
            .accounts = conf_find(conf_root(conf), "accounts"),
            .mappings = conf_find(conf_root(conf), "mappings"),
            .last_value = conf_find(conf_root(conf), "last_value"),
            .queue_groups = conf_find(conf_root(conf), "queue_groups"),
            .tenants = conf_find(conf_root(conf), "tenants"),
            .of_modules = {{"work_queues", work_queue_read,
                            conf_find(conf_root(conf), "work_queues")}},
            .jetstream = conf_find(conf_root(conf), "jetstream"),
            .default_js_domain = conf_find(conf_root(conf), "default_js_domain"),
            .slow_subscribers = conf_find(conf_root(conf), "slow_subscribers"),
            .authority = operator_module.authority,
            .authority_options =
                &(struct operator_options){
                    .operators = conf_find(conf_root(conf), "operator"),
                    .trusted_keys = conf_find(conf_root(conf), "trusted_keys"),
                    .resolver = conf_find(conf_root(conf), "resolver"),
                    .resolver_preload = conf_find(conf_root(conf), "resolver_preload"),
                    .resolver_pinned_accounts =
                        conf_find(conf_root(conf), "resolver_pinned_accounts"),
                    .default_sentinel = conf_find(conf_root(conf), "default_sentinel")},
            .is_in_cluster = conf_find(conf_root(conf), "cluster") != NULL,
            .no_auth_user = string_at("no_auth_user"),
            .system_account = string_at("system_account"),
            .no_system_account = string_at("no_system_account") != NULL,
            .maps_certificates = string_at("verify_and_map") != NULL,
            .user = string_at("flag_user"),
            .password = string_at("flag_pass"),
            .token = string_at("flag_token")},
        &listener);
    return auth;
}

/* Whether the configuration is rejected with exactly this error. */
static inline bool is_refused(const char *text, const char *complaint)
{
    bool is_null = build_auth(text) == NULL;
    char line[600];

    snprintf(line, sizeof line, "%s\n", complaint);
    if (is_null && strcmp(complaints, line) == 0)
        return true;
    fprintf(stderr, "got %s", complaints);
    return false;
}

/* The same for an error that contains <part>, at any position. */
static inline bool is_refused_with(const char *text, const char *part)
{
    if (build_auth(text) == NULL && strstr(complaints, part) != NULL)
        return true;
    fprintf(stderr, "got %s", complaints);
    return false;
}

#endif
