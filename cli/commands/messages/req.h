/* req: the options of `natter req`, with which `natter pub --wait` runs it, too. */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_REQ_H
#define NATTER_CLI_COMMANDS_MESSAGES_REQ_H

#include "cli/base/command.h"
#include "cli/commands/messages/template.h"

struct req_options {
    struct command_common common;
    const char *subject;
    const char *payload;
    struct args_list headers;
    struct template_options templates;
    uint32_t count;   /* requests */
    uint32_t replies; /* to wait for after each request; 0: all until the timeout */
    int64_t interval_ms;
    int64_t timeout_ms;
};

#endif
