#include "cli/commands/bench/load_target.h"

#include "cli/base/report.h"
#include "cli/client/server_trust.h"
#include "cli/load/fail.h"
#include "lib/base/system_file.h"

#include <openssl/ssl.h>
#include <stdio.h>

static void report_reason(const char *reason)
{
    report_error("%s", reason);
}

enum command_status load_target_open(struct load_target *t, const struct command_common *common,
                                     const char *name)
{
    struct connection c;
    enum command_status status = connection_open(&c, common, name, CONNECTION_TO_REQUEST, 0);

    if (status != COMMAND_DONE)
        return status;
    *t = (struct load_target){.broker.login = &t->login};
    memcpy(&t->broker.at, &c.peer, sizeof t->broker.at);
    snprintf(t->host, sizeof t->host, "%s", c.servers.items[0].tls_name);
    if (c.ssl != NULL) {
        t->broker.trust = &t->trust;
        t->trust = (struct tls_trust){server_trust_new_client, SSL_get_SSL_CTX(c.ssl), t->host};
    }
    credentials_fill_login(&c.options, c.servers.items[0].url, &t->login);
    memcpy(t->inbox_prefix, connection_inbox_prefix(&c), sizeof t->inbox_prefix);
    t->info = c.client.info;
    c.client.info = (struct server_info){};
    fail_reporter = report_reason;
    system_file_raise_limit();
    connection_close(&c);
    return status;
}

void load_target_close(struct load_target *t)
{
    server_info_fini(&t->info);
}
