#include "tests/unit/broker/fake_leaf.h"

#include "lib/base/clock.h"
#include "node/auth/auth.h"
#include "node/broker/client/client_protocol.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>
#include <stdio.h>

struct lost_hubs lost_hubs;
struct leaf_remote fake_hub_remote;
struct user_key fake_hub_key;

const char fake_hub_info[] =
    "INFO {\"server_id\":\"H\",\"server_name\":\"hub\",\"version\":\"2.10.0\",\"headers\":true,"
    "\"client_id\":3,\"leafnode_urls\":[\"10.0.0.9:7422\"],\"info_on_connect\":true}\r\n";

static struct leafnodes leafnodes;
static bool has_used_tls;
static struct seed_url hub_url = {.host = (char *)(uintptr_t)"10.0.0.9",
                                  .port = 7422,
                                  .user = (char *)(uintptr_t)"site",
                                  .password = (char *)(uintptr_t)"secret"};

static void note_closed(void *arg, void *dial, const struct leaf_end *end)
{
    (void)arg;
    (void)dial;
    lost_hubs.count++;
    lost_hubs.pause_ns = end->pause_ns;
    lost_hubs.is_handed_over = end->is_handed_over;
    snprintf(lost_hubs.reason, sizeof lost_hubs.reason, "%s",
             end->reason == NULL ? "" : end->reason);
}

static void note_learned(void *arg, void *dial, const struct server_urls *urls)
{
    (void)arg;
    (void)dial;
    lost_hubs.learned = urls->count;
}

/* TLS is there, as far as the session can see. */
static bool note_encrypted(void *arg, void *dial, struct peer *peer)
{
    (void)arg;
    (void)dial;
    peer->is_in_handshake = true;
    has_used_tls = true;
    return true;
}

void fake_leafs_begin(void)
{
    struct options *options = &fixture.options;

    options->leafnode_host = options->host;
    options->leafnode_account = (char *)(uintptr_t)"$G";
    options->leafnode_auth_timeout_ns = 2 * (int64_t)CLOCK_NS_PER_SEC;
    leafnodes = (struct leafnodes){
        .home = fixture.shards[0],
        .port = 7422,
        .callbacks = {.closed = note_closed, .learned = note_learned, .encrypt = note_encrypted}};
    fixture.broker.leafnodes = &leafnodes;
    fake_hub_remote =
        (struct leaf_remote){.account = options->leafnode_account,
                             .first_info_timeout_ns = options->leafnode_auth_timeout_ns,
                             .login_timeout_ns = options->leafnode_auth_timeout_ns,
                             .urls = {.items = &hub_url, .count = 1}};
    user_key_fini(&fake_hub_key);
    lost_hubs = (struct lost_hubs){0};
    has_used_tls = false;
}

void fake_leafs_need_no_login(void)
{
    static struct auth anyone = {.kind = AUTH_OPEN,
                                 .sole = {.name = "", .password = "", .nkey = "", .account = "$G"}};

    fixture.options.leaf_auth = &anyone;
}

static struct leaf *open_leaf(const struct leaf_dialled *dialled)
{
    struct leaf *leaf = leaf_session_open(
        &leafnodes,
        &(struct peer_setup){.shard = fixture.shards[0],
                             .cid = fixture_next_cid(),
                             .ip = "192.0.2.9",
                             .port = 7777,
                             .transport = client_protocol_transport(fixture.port_kind),
                             .now_ns = fixture.now_ns},
        dialled);

    if (leaf != NULL && !fixture_attend(&leaf->peer)) {
        peer_free(&leaf->peer);
        return NULL;
    }
    return leaf;
}

struct leaf *fake_leaf_connects(void)
{
    return open_leaf(NULL);
}

struct leaf *fake_leaf_joins(const char *cluster)
{
    struct leaf *leaf = fake_leaf_connects();

    assert(leaf != NULL);
    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s-1\",\"cluster\":\"%s\",\"headers\":true,"
                                "\"remote_account\":\"A\"}\r\n",
                                cluster, cluster));
    fake_leaf_heard(leaf);
    return leaf;
}

struct leaf *fake_hub_is_reached(void)
{
    return open_leaf(&(struct leaf_dialled){.remote = &fake_hub_remote,
                                            .url = &hub_url,
                                            .key = &fake_hub_key,
                                            .dial = &fake_hub_remote,
                                            .has_used_tls = has_used_tls});
}

struct leaf *fake_hub_accepts(const char *permissions)
{
    struct leaf *hub = fake_hub_is_reached();

    assert(hub != NULL);
    fake_leaf_say(hub, fake_hub_info);
    fake_leaf_say(
        hub, text_of("INFO {\"connect_info\":true,\"remote_account\":\"H\"%s}\r\n", permissions));
    fake_leaf_heard(hub);
    return hub;
}

void fake_leaf_say(struct leaf *leaf, const char *text)
{
    peer_says(&leaf->peer, bytes_of_str(text));
    fixture_carry();
}

const char *fake_leaf_heard(struct leaf *leaf)
{
    return peer_hears(&leaf->peer).data;
}
