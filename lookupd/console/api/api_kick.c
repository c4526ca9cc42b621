/* POST /clients/kick: asks all natter nodes to close the connections of one user. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

struct kick {
    uint64_t closed;
    uint32_t answers;
};

static bool take_kicked(struct api_later *later, uint32_t index, struct member *member,
                        struct bytes json)
{
    struct kick *kick = later->state;
    json_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");

    (void)index;
    (void)member;
    kick->closed += json_read_number(data, "closed");
    kick->answers += data != NULL;
    json_decref(answer);
    return true;
}

void api_kick(struct api_call *call)
{
    static const struct later_kind kind = {.what = "KICK", .take = take_kicked};
    char user[CALL_NAME_SIZE];
    struct subjects_scope scope;
    struct api_later *later = call->later;

    if (later != NULL) {
        const struct kick *kick = later->state;

        buffer_printf(&call->reply->body, "{\"closed\":%llu,\"nodes\":%u,\"answered\":%u}",
                      (unsigned long long)kick->closed, later->node_count, kick->answers);
        return;
    }
    if (!call_needed_text(call, "user", user, sizeof user) || !call_scope(call, &scope))
        return;
    later = call_wait(call, &kind, sizeof(struct kick));
    if (later == NULL)
        return;
    json_put_text(&later->question, "account", scope.account);
    json_put_str(&later->question, "user", user);
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        uint32_t index = later_add_node(later, m);

        if (member_is_natter(m))
            later_ask(later, index, m);
    }
}
