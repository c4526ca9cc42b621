/* fixture: a whole node for tests, without sockets, threads or a clock.
 *
 *     fixture_open(1);
 *     struct client *alice = join(0);
 *     say(alice, "SUB foo 1\r\nPUB foo 2\r\nhi\r\n");
 *     heard(alice)    "MSG foo 1 2\r\nhi\r\n"
 *
 * There is one node: a broker, its shards, and their clients. The fixture does what the runtime does: it
 * keeps incomplete input, tells the shards the time, ends their turns, carries records between them, and
 * writes their outboxes. After each step it checks the shards, the interest and the cluster. fake_route.h
 * adds a cluster.
 *
 * Owns      its clients, and every text that it returns, until fixture_close().
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_BROKER_FIXTURE_H
#define NATTER_TESTS_UNIT_BROKER_FIXTURE_H

#include "node/broker/client/client.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/config/options.h"
#include "tests/unit/broker/texts.h"
#include "tests/unit/support/ports.h"

#define FIXTURE_SHARDS_MAX 4

/* How input is presented to turn_input(). The result must always be the same. */
enum fixture_pieces {
    WHOLE,        /* at once, in a block that outboxes may refer to */
    WHOLE_COPIED, /* at once, in memory that is overwritten afterwards */
    BYTE_BY_BYTE  /* again and again, with one more byte each time */
};

struct record; /* on its way between two shards */

struct fake_ring {
    struct record *first;
    struct record **last;
    struct record *reserved; /* between reserve and commit */
    unsigned count;
    bool is_full; /* set by tests: there is no room for records */
};

/* The clock of steps (step.h) advances by this for each visit, and each collision in a table. */
#define FIXTURE_NS_PER_VISIT UINT64_C(200)
#define FIXTURE_NS_PER_COLLISION UINT64_C(100)

/* The fixture silences the log. Call the first function after fixture_open(); the second then returns the lines since
 * then, up to 8 kB. */
void fixture_keep_log(void);
const char *fixture_log(void);

struct fixture {
    struct options options; /* change them before the first client joins */
    struct broker broker;
    unsigned shard_count;
    unsigned checks; /* calls of fixture_check() */
    struct shard shard_memory[FIXTURE_SHARDS_MAX];
    struct shard *shards[FIXTURE_SHARDS_MAX];                       /* in it */
    struct fake_ring rings[FIXTURE_SHARDS_MAX][FIXTURE_SHARDS_MAX]; /* from, to */
    uint64_t now_ns;
    /* Each reading of the clock of steps finds that the thread has also worked, and has not run, for so long. */
    uint64_t work_ns_a_reading, absent_ns_a_reading;
    uint64_t worked_ns, absent_ns; /* their sums */
    enum fixture_pieces pieces;
    bool is_still;            /* records wait until fixture_carry() */
    bool keeps_holds;         /* otherwise each input ends all holds of pace.h */
    bool writes_late;         /* otherwise a PING counts as written before the next timer runs */
    void (*closed)(void);     /* called at the end of fixture_close(); or NULL */
    bool has_handshake;       /* new clients begin with a TLS or WebSocket handshake */
    enum port_kind port_kind; /* of new clients; leaf nodes use its transport */
    bool info_is_due;         /* INFO has changed: tell clients at the end of the turn */
    uint64_t seed;
    uint32_t records;            /* carried so far */
    uint32_t unfinished_records; /* times that a record needed a further step */
    size_t longest;              /* longest record */
};

extern struct fixture fixture;

/* Opens a node with <shards> shards and default options. Random numbers always have the same
 * seed. */
void fixture_open(unsigned shards);
void fixture_close(void); /* asserts that all memory was freed */

/* Asserts that the tables of the node are consistent; the fixture calls it after each step. That reads all tables, so
 * after FIXTURE_CHECKS_FULL calls only every 32nd does it. */
#define FIXTURE_CHECKS_FULL 2000
void fixture_check(void);

/* The same for tests that run out of memory. False: there is nothing to close. */
bool fixture_try_open(unsigned shards);

/* Adds a client with default options: not verbose, with headers. It has read its INFO. */
struct client *join(unsigned shard);

/* Adds a client that sends CONNECT with this JSON, and with "pedantic": false unless the JSON is empty or sets it;
 * NULL: no CONNECT yet. Its INFO has not been read. NULL when out of memory. */
struct client *join_saying(unsigned shard, const char *connect);

void leave(struct client *c);

/* Sends bytes to the node, and carries the records that follow. */
void say(struct client *c, const char *text);
void say_bytes(struct client *c, struct bytes text);
__attribute__((format(printf, 2, 3))) void sayf(struct client *c, const char *format, ...);

/* Returns what a client that is not verbose hears for its first refused message. */
const char *refusal_of(const char *subject, enum loss reason);

/* Publishes a payload of <size> times <fill>. */
void say_large(struct client *c, const char *subject, char fill, size_t size);

/* Returns everything written to the client since the last call. It is written in small pieces of
 * various sizes. */
const char *heard(struct client *c);
struct bytes heard_bytes(struct client *c);

/* The same for a socket that accepts only <n> bytes. Some writes are as large as those of the runtime. */
struct bytes heard_part(struct client *c, size_t n);

/* The client's socket accepts <n> bytes; SIZE_MAX: everything. */
void take(struct client *c, size_t n);

/* Carries records between the shards until there are none. */
void fixture_carry(void);

/* Carries the records of one ring. The turn of the receiving shard goes on. */
void fixture_carry_within_turn(unsigned from, unsigned to);

/* Serves the peers that are ready in all shards, as the runtime does in each turn. Their outboxes stay as they are. */
void fixture_serve(void);

/* Lets time pass. Each timer runs when it is due. */
void pass(double seconds);

/* Ends the pause of a client, as the runtime does after a moment. */
void release(struct client *c);

/* Lets time pass until <p> is no longer held (pace.h), and returns the milliseconds. No socket takes anything. */
#define HELD_MS_MAX 10000
unsigned held_ms(struct peer *p);

/* --- for all peers, as fake_route.h needs it for routes --------------------------------------- */

uint64_t fixture_next_cid(void);

/* The fixture acts as the runtime of this peer until fixture_part(), which frees it. False when
 * out of memory. */
bool fixture_attend(struct peer *p);
void fixture_part(struct peer *p);

/* The same as say_bytes(), heard_bytes() and take(). */
void peer_says(struct peer *p, struct bytes text);
struct bytes peer_hears(struct peer *p);
void peer_takes(struct peer *p, size_t n);

#endif
