/* POST /clients/kick: asks all natter nodes to close the connections of one user. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

struct kick {
    uint64_t closed;
    uint32_t nodes;
    uint32_t answers;
};

static void on_kicked(void *arg, uint32_t tag, struct bytes json)
{
    struct kick *kick = arg;
    json_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");

    (void)tag;
    kick->closed += json_read_number(data, "closed");
    kick->answers += data != NULL;
    json_decref(answer);
}

static void ask_nodes_to_kick(struct api_call *call, const char *payload)
{
    struct kick *kick = payload == NULL ? NULL : calloc(1, sizeof *kick);
    struct api_later *later = kick == NULL ? NULL : call_wait(call, kick, free);

    call->reply->body.has_failed |= kick == NULL;
    for (struct member *m = call->registry->members; later != NULL && m != NULL; m = m->next) {
        struct node_question question = {
            .what = "KICK", .payload = payload, .waiting = &later->waiting};

        kick->nodes++;
        if (member_is_natter(m))
            requests_send_to_node(call->registry, m, &question, on_kicked, kick, 0);
    }
}

void api_kick(struct api_call *call)
{
    char user[CALL_NAME_SIZE];
    struct subjects_scope scope;
    struct buffer request;
    char *payload;

    if (call->later != NULL) {
        const struct kick *kick = call->later->state;

        buffer_printf(&call->reply->body, "{\"closed\":%llu,\"nodes\":%u,\"answered\":%u}",
                      (unsigned long long)kick->closed, kick->nodes, kick->answers);
        return;
    }
    if (!call_needed_text(call, "user", user, sizeof user) || !call_scope(call, &scope))
        return;
    buffer_init(&request, SIZE_MAX);
    json_put_open(&request, NULL, '{');
    json_put_text(&request, "account", scope.account);
    json_put_str(&request, "user", user);
    json_put_close(&request, '}');
    payload = buffer_finish(&request);
    ask_nodes_to_kick(call, payload);
    free(payload);
}
