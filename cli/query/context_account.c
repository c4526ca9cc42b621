#include "cli/query/context_account.h"

#include "cli/base/report.h"
#include "cli/client/answers.h"
#include "cli/client/context.h"
#include "cli/print/rows.h"
#include "lib/json/read.h"

#include <stdio.h>

#define ACCOUNT_SIZE 512
#define ASK_MS 2000 /* to connect, and again for the answer */

/* Writes the account of the context's user, or nothing. */
static void ask_server(const char *name, char out[ACCOUNT_SIZE])
{
    struct command_common common = {.context = name};
    struct connection connection;
    json_auto_t *answers = NULL;

    if (!context_apply(&common, COMMAND_OF_SERVER) ||
        connection_open(&connection, &common, "natter account", CONNECTION_TO_REQUEST, ASK_MS) !=
            COMMAND_DONE)
        return;
    if (answers_about_user(&connection, ASK_MS, &answers) == COMMAND_DONE)
        snprintf(out, ACCOUNT_SIZE, "%s",
                 json_read_text(rows_find(json_array_get(answers, 0), "data"), "account"));
    connection_close(&connection);
}

static void find_account(const struct command_common *common, char out[ACCOUNT_SIZE])
{
    const char *name = context_choose(common, COMMAND_OF_SERVER);
    json_auto_t *context = NULL;

    if (name == NULL)
        name = context_choose(common, COMMAND_OF_LOOKUPD);
    context = name != NULL ? context_load(name) : NULL;
    snprintf(out, ACCOUNT_SIZE, "%s", json_read_text(context, "account"));
    /* Without "url", the context's password would go to the server of NATS_URL. */
    if (*out == '\0' && *json_read_text(context, "url") != '\0') {
        ask_server(name, out);
        if (*out == '\0') {
            report_notice("using the account $G, since the server does not report the context's "
                          "account; 'natter context add %s --account NAME' saves it",
                          name);
        }
    }
}

const char *context_account(const struct command_common *common, const char *given)
{
    static char account[ACCOUNT_SIZE];
    static bool is_known;

    if (given != NULL)
        return given;
    if (!is_known)
        find_account(common, account);
    is_known = true;
    return *account != '\0' ? account : NULL;
}
