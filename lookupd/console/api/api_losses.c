/* /losses: the messages that the nodes have lost since they started, and their outages. The daemon asks the nodes. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/loss_report.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

struct losses {
    json_t *rows;
    json_t *outages;
    bool is_cut;
};

static void free_losses(struct api_later *later)
{
    struct losses *losses = later->state;

    json_decref(losses->rows);
    json_decref(losses->outages);
}

/* Appends <rows> to <list>, with what the daemon knows about their node and account. */
static void keep_rows(struct losses *losses, json_t *list, const json_t *rows,
                      const struct registry *registry, const struct member *member)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const char *tag = account_names_get(registry, bytes_of_str(json_read_text(row, "account")));

        json_object_set_new(row, "node_id", json_string(member->info.server_id));
        if (tag[0] != '\0')
            json_object_set_new(row, "name_tag", json_string(tag));
        losses->is_cut |=
            json_array_size(list) == API_LIMIT_MAX || json_array_append(list, row) != 0;
    }
}

static bool take_losses(struct api_later *later, uint32_t, struct member *member, struct bytes json)
{
    struct losses *losses = later->state;
    json_auto_t *answer = json_read(json);
    json_auto_t *rows = json_array();
    json_auto_t *outages = json_array();
    const json_t *data = json_object_get(answer, "data");
    const json_t *accounts = json_object_get(data, "account_statz");

    for (size_t i = 0; i < json_array_size(accounts); i++)
        loss_report_add_account(rows, answer, json_array_get(accounts, i));
    loss_report_add_account(rows, answer, json_object_get(data, "no_account"));
    loss_report_add_outages(outages, answer, API_LIMIT_MAX);
    keep_rows(losses, losses->rows, rows, later->registry, member);
    keep_rows(losses, losses->outages, outages, later->registry, member);
    losses->is_cut |= json_read_number(data, "total") > json_array_size(accounts);
    return accounts != nullptr;
}

/* nats-servers do not count losses, so they are missing. */
static void ask_nodes(struct api_call *call)
{
    static const struct later_kind kind = {"ACCSTATZ", take_losses, free_losses};
    char account[CALL_ACCOUNT_SIZE];
    struct api_later *later =
        call_account(call, account) ? call_wait(call, &kind, sizeof(struct losses)) : nullptr;

    if (later == nullptr)
        return;
    *(struct losses *)later->state = (struct losses){.rows = json_array(), .outages = json_array()};
    json_put_str(&later->question, "acc", account);
    json_put_flag(&later->question, "include_unused", true);
    for (struct member *m = call->registry->members; m != nullptr; m = m->next) {
        uint32_t index = later_add_node(later, m);

        if (member_is_natter(m))
            later_ask(later, index, m);
    }
}

void api_losses(struct api_call *call)
{
    struct buffer *out = &call->reply->body;
    const struct losses *losses;

    if (call->later == nullptr) {
        ask_nodes(call);
        return;
    }
    losses = call->later->state;
    later_begin_answer(call->later, out);
    call_put_json(call, "losses", losses->rows, 0);
    call_put_json(call, "outages", losses->outages, 0);
    json_put_flag(out, "incomplete", losses->is_cut);
    json_put_close(out, '}');
}
