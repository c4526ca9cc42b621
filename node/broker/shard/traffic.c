#include "node/broker/shard/traffic.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/account/accounts.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

#define SHORT_PERIOD_NS (5 * CLOCK_NS_PER_SEC)
#define SHORT_PERIODS_PER_LONG 12 /* short periods in a long one */

#define WAYS 16      /* cells in a bucket */
#define FAIR_WAYS 12 /* a cell with more than 1/FAIR_WAYS of its bucket's ranks is never replaced */

/* Buckets of each list. All ranks together are twice the number of messages. So a subject stays if it has more than
 * 2 / (SUBJECT_BUCKETS * FAIR_WAYS) = 0.08 % of the messages, or of the bytes. */
#define ACCOUNT_BUCKETS 16
#define SUBJECT_BUCKETS 204
#define CLIENT_BUCKETS 24
#define NO_SUBSCRIBER_BUCKETS 24
#define LOST_BUCKETS 6

#define SAMPLE_NS (CLOCK_NS_PER_SEC / TRAFFIC_SAMPLES_PER_SECOND)
#define SHIFT_MAX 8 /* weights are powers of two */
/* Each SAMPLE_NS that passes pays for one sample. The weight doubles with each shard_step() of unpaid
 * samples. That step grows with the number of recent samples. Otherwise a short busy phase in steady traffic would
 * cause a few samples of a high weight, which would dominate the statistical error. */
#define SHARD_STEP_MIN 64
#define SHARD_STEP_SHARE 64
#define PEER_STEP 4 /* a peer's samples within a second that double its highest weight */

static_assert(1 << SHIFT_MAX == TRAFFIC_WEIGHT_MAX, "both name the highest weight");

/* The counts of one period. */
struct tally {
    uint64_t bytes;
    uint64_t variance;
    uint32_t msgs;
    uint32_t no_subscribers;
};

struct cell {
    const struct account *account;
    uint32_t period;       /* the short period of <current> */
    enum loss reason;      /* in TRAFFIC_LOST */
    struct tally current;  /* samples are added only here */
    struct tally previous; /* the short period before */
    struct tally earlier;  /* the current long period, without <current> */
    struct tally previous_long;
};

struct bucket {
    uint32_t keys[WAYS]; /* 0: unused */
    uint32_t long_period;
    /* How busy each key is, including the keys that it has replaced. Halved in each long period. */
    uint64_t ranks[WAYS];
    struct cell cells[WAYS];
};

struct list {
    struct bucket *buckets;
    uint32_t bucket_count;
    struct traffic_subject *subjects; /* one for each cell; or NULL */
    struct traffic_sender *senders;   /* the same */
};

struct traffic {
    struct random random; /* its own, so that sampling does not change the shard's other choices */
    uint64_t paid_ns;     /* the time up to which samples were paid for */
    uint32_t unpaid;      /* samples */
    uint32_t recent;      /* samples; halved in each short period */
    uint32_t period;      /* the short one */
    uint64_t msgs;        /* for the average size; both are halved in each short period */
    uint64_t bytes;
    struct list lists[TRAFFIC_LISTS];

    struct bucket account_buckets[ACCOUNT_BUCKETS];
    struct bucket subject_buckets[SUBJECT_BUCKETS];
    struct bucket client_buckets[CLIENT_BUCKETS];
    struct bucket no_subscriber_buckets[NO_SUBSCRIBER_BUCKETS];
    struct bucket lost_buckets[LOST_BUCKETS];
    struct traffic_subject subjects[SUBJECT_BUCKETS * WAYS];
    struct traffic_subject no_subscriber_subjects[NO_SUBSCRIBER_BUCKETS * WAYS];
    struct traffic_subject lost_subjects[LOST_BUCKETS * WAYS];
    struct traffic_sender senders[CLIENT_BUCKETS * WAYS];
    struct traffic_sender no_subscriber_senders[NO_SUBSCRIBER_BUCKETS * WAYS];
    struct traffic_sender lost_senders[LOST_BUCKETS * WAYS];
};

static_assert(sizeof(struct traffic) <= TRAFFIC_BYTES_MAX, "the lists have a limit");

static struct traffic *new_traffic(const struct shard *shard)
{
    struct traffic *t = calloc(1, sizeof *t);

    if (t == NULL)
        return NULL;
    random_init(&t->random, shard->random.state[0]);
    t->lists[TRAFFIC_ACCOUNTS] = (struct list){t->account_buckets, ACCOUNT_BUCKETS, NULL, NULL};
    t->lists[TRAFFIC_SUBJECTS] =
        (struct list){t->subject_buckets, SUBJECT_BUCKETS, t->subjects, NULL};
    t->lists[TRAFFIC_CLIENTS] = (struct list){t->client_buckets, CLIENT_BUCKETS, NULL, t->senders};
    t->lists[TRAFFIC_NO_SUBSCRIBERS] =
        (struct list){t->no_subscriber_buckets, NO_SUBSCRIBER_BUCKETS, t->no_subscriber_subjects,
                      t->no_subscriber_senders};
    t->lists[TRAFFIC_LOST] =
        (struct list){t->lost_buckets, LOST_BUCKETS, t->lost_subjects, t->lost_senders};
    return t;
}

static bool is_counting(struct shard *shard)
{
    return !shard->options->no_traffic_stats &&
           (shard->traffic != nullptr || (shard->traffic = new_traffic(shard)) != nullptr);
}

/* --- periods ---------------------------------------------------------------------------------- */

static void add_tally(struct tally *sum, const struct tally *more)
{
    sum->bytes += more->bytes;
    sum->variance += more->variance;
    sum->msgs += more->msgs;
    sum->no_subscribers += more->no_subscribers;
}

/* Moves the counts on to a later period. */
static void advance_cell(struct cell *cell, uint32_t period)
{
    uint32_t long_periods = period / SHORT_PERIODS_PER_LONG - cell->period / SHORT_PERIODS_PER_LONG;

    add_tally(&cell->earlier, &cell->current);
    if (long_periods > 0) {
        cell->previous_long = long_periods == 1 ? cell->earlier : (struct tally){0};
        cell->earlier = (struct tally){0};
    }
    cell->previous = period == cell->period + 1 ? cell->current : (struct tally){0};
    cell->current = (struct tally){0};
    cell->period = period;
}

/* Lets keys that were busy long ago make room. */
static void age_bucket(struct bucket *bucket, uint32_t period)
{
    uint32_t long_period = period / SHORT_PERIODS_PER_LONG;

    if (bucket->long_period == long_period)
        return;
    for (unsigned way = 0; way < WAYS; way++) {
        bool is_expired = bucket->cells[way].period / SHORT_PERIODS_PER_LONG + 1 < long_period;

        bucket->ranks[way] = is_expired ? 0 : bucket->ranks[way] / 2;
    }
    bucket->long_period = long_period;
}

/* --- the lists -------------------------------------------------------------------------------- */

/* One sample, as it is added to each list. */
struct addition {
    const struct peer *from; /* nullptr: none */
    uint64_t cid;            /* without <from> */
    const char *user;
    enum loss reason;
    struct bytes subject; /* as it is listed */
    const struct account *account;
    uint32_t period;
    uint64_t rank;
    struct tally tally;
};

/* Returns the account that has most cells, if it has more than half of them; otherwise one of the others (Boyer and
 * Moore). */
static const struct account *find_majority(const struct bucket *bucket)
{
    const struct account *account = NULL;
    unsigned lead = 0;

    for (unsigned way = 0; way < WAYS; way++) {
        if (lead == 0)
            account = bucket->cells[way].account;
        lead = bucket->cells[way].account == account ? lead + 1 : lead - 1;
    }
    return account;
}

/* Chooses the cell for a new key: the least busy one of the account with most cells. If even that one is busy, or
 * another cell is free, the least busy one of all. */
static unsigned choose_victim(const struct bucket *bucket)
{
    const struct account *account;
    unsigned least = 0;
    unsigned least_of_account = WAYS;
    uint64_t sum = 0;

    for (unsigned way = 0; way < WAYS; way++) {
        if (bucket->ranks[way] == 0)
            return way;
    }
    account = find_majority(bucket);
    for (unsigned way = 0; way < WAYS; way++) {
        uint64_t rank = bucket->ranks[way];

        sum += rank;
        if (rank < bucket->ranks[least])
            least = way;
        if (bucket->cells[way].account == account &&
            (least_of_account == WAYS || rank < bucket->ranks[least_of_account]))
            least_of_account = way;
    }
    return least_of_account < WAYS && bucket->ranks[least_of_account] <= sum / FAIR_WAYS
               ? least_of_account
               : least;
}

static void copy_text(char *out, size_t size, const char *text)
{
    size_t len = strnlen(text, size - 1);

    memcpy(out, text, len);
    out[len] = '\0';
}

static void describe_sender(struct traffic_sender *sender, const struct addition *a)
{
    *sender = (struct traffic_sender){.cid = a->cid};
    if (a->from == nullptr)
        return;
    sender->cid = a->from->cid;
    sender->is_leaf = a->from->type == PEER_LEAF;
    copy_text(sender->name, sizeof sender->name, a->from->kind->name_of(a->from));
    copy_text(sender->user, sizeof sender->user, a->user);
    copy_text(sender->ip, sizeof sender->ip, a->from->ip);
}

static void describe_subject(struct traffic_subject *subject, const struct addition *a)
{
    subject->len = (uint8_t)a->subject.len;
    memcpy(subject->text, a->subject.data, a->subject.len);
    if (a->subject.len == TRAFFIC_SUBJECT_MAX)
        memset(subject->text + TRAFFIC_SUBJECT_MAX - 3, '.', 3);
}

/* Gives a cell to a new key, which takes over its rank. */
__attribute__((noinline)) static unsigned insert_key(const struct list *list, struct bucket *bucket,
                                                     uint32_t key, const struct addition *a)
{
    unsigned way;
    size_t at;

    age_bucket(bucket, a->period);
    way = choose_victim(bucket);
    at = (size_t)(bucket - list->buckets) * WAYS + way;
    bucket->keys[way] = key;
    bucket->cells[way] =
        (struct cell){.period = a->period, .account = a->account, .reason = a->reason};
    if (list->subjects != NULL)
        describe_subject(&list->subjects[at], a);
    if (list->senders != NULL)
        describe_sender(&list->senders[at], a);
    return way;
}

/* Keys of one account with the same hash count as one. That is rare, and clients cannot cause it: see bytes_hash(). */
__attribute__((always_inline)) static inline void
add_to_list(const struct list *list, uint32_t hash, const struct addition *a)
{
    uint32_t key = (hash + a->account->index * UINT32_C(0x9e3779b9)) | 1;
    struct bucket *bucket = &list->buckets[(uint64_t)key * list->bucket_count >> 32];
    unsigned way = 0;
    struct cell *cell;

    while (way < WAYS && (bucket->keys[way] != key || bucket->cells[way].account != a->account))
        way++;
    if (way == WAYS)
        way = insert_key(list, bucket, key, a);
    cell = &bucket->cells[way];
    if (cell->period != a->period) {
        age_bucket(bucket, a->period);
        advance_cell(cell, a->period);
    }
    add_tally(&cell->current, &a->tally);
    bucket->ranks[way] += a->rank;
}

/* Each request has a reply subject of its own, so these count together. */
static struct bytes listed_subject(struct bytes subject)
{
    static const char *const patterns[] = {"_INBOX.>", "_REPLY.>", "_R_.>", "$JS.ACK.>", "$JOB.>"};

    if (subject.data[0] == '_' || subject.data[0] == '$') {
        for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
            if (bytes_start_with(subject, bytes_of(patterns[i], strlen(patterns[i]) - 1)))
                return bytes_of_str(patterns[i]);
        }
    }
    return subject.len > TRAFFIC_SUBJECT_MAX ? bytes_of(subject.data, TRAFFIC_SUBJECT_MAX)
                                             : subject;
}

static uint32_t hash_sender(struct peer *p)
{
    if (p->sampler.sender_hash == 0) {
        p->sampler.sender_hash =
            bytes_hash(bytes_of_str(p->kind->name_of(p))) * 31 + bytes_hash(bytes_of_str(p->ip));
    }
    return p->sampler.sender_hash;
}

static uint32_t shard_step(const struct traffic *t)
{
    return SHARD_STEP_MIN + t->recent / SHARD_STEP_SHARE;
}

static void add_sample(struct traffic *t, struct peer *from, const struct traffic_sample *sample)
{
    uint32_t weight = UINT32_C(1) << from->sampler.shift;
    uint32_t period = (uint32_t)(from->shard->now_ns / SHORT_PERIOD_NS);
    /* Tools probe $SYS.REQ subjects to learn what their user may see, so a missing subscriber is no problem there. */
    bool has_no_subscribers =
        sample->has_no_subscribers && !bytes_start_with(sample->subject, bytes_of_str("$SYS.REQ."));
    struct addition a = {.from = from,
                         .user = sample->user,
                         .subject = listed_subject(sample->subject),
                         .account = sample->account,
                         .period = period > t->period ? period : t->period,
                         .tally = {.bytes = (uint64_t)weight * sample->size,
                                   .variance = (uint64_t)weight * (weight - 1),
                                   .msgs = weight,
                                   .no_subscribers = has_no_subscribers ? weight : 0}};
    uint32_t hash = bytes_hash(a.subject);

    if (a.period != t->period) {
        uint32_t step_before = shard_step(t);
        unsigned periods = a.period - t->period < 31 ? a.period - t->period : 31;

        t->period = a.period;
        t->msgs >>= periods;
        t->bytes >>= periods;
        t->recent >>= periods;
        t->unpaid = t->unpaid / step_before * shard_step(t); /* the weight stays */
    }
    t->msgs += weight;
    t->bytes += a.tally.bytes;
    a.rank = weight + a.tally.bytes / (t->bytes / t->msgs + 1); /* messages and bytes count alike */
    add_to_list(&t->lists[TRAFFIC_ACCOUNTS], 0, &a);
    add_to_list(&t->lists[TRAFFIC_SUBJECTS], hash, &a);
    add_to_list(&t->lists[TRAFFIC_CLIENTS], peer_cid_hash(from->cid), &a);
    if (has_no_subscribers)
        add_to_list(&t->lists[TRAFFIC_NO_SUBSCRIBERS], hash + hash_sender(from), &a);
}

void traffic_count_loss(struct shard *shard, const struct traffic_loss *loss)
{
    struct addition a = {.from = loss->peer,
                         .cid = loss->cid,
                         .user = "",
                         .reason = loss->reason,
                         .subject = loss->subject.len == 0 ? bytes_of_str("")
                                                           : listed_subject(loss->subject),
                         .account = loss->account,
                         .period = (uint32_t)(shard->now_ns / SHORT_PERIOD_NS),
                         .rank = loss->count,
                         .tally = {.msgs = (uint32_t)min_of(loss->count, UINT32_MAX)}};
    uint32_t peer_hash = peer_cid_hash(loss->peer == nullptr ? loss->cid : loss->peer->cid);

    /* add_to_list() ignores the lowest bit. */
    if (is_counting(shard)) {
        add_to_list(&shard->traffic->lists[TRAFFIC_LOST],
                    bytes_hash(a.subject) + peer_hash + 2U * loss->reason, &a);
    }
}

/* --- sampling --------------------------------------------------------------------------------- */

/* Pays for a sample. Returns the weight that the shard can afford, as a power of two. */
static unsigned pay_for_sample(struct traffic *t, const struct shard *shard)
{
    uint64_t paid = shard->now_ns > t->paid_ns ? (shard->now_ns - t->paid_ns) / SAMPLE_NS : 0;
    uint32_t step = shard_step(t);

    t->paid_ns += paid * SAMPLE_NS;
    t->unpaid = paid < t->unpaid ? t->unpaid - (uint32_t)paid : 0;
    t->recent++;
    if (++t->unpaid >= (SHIFT_MAX + 2) * step)
        t->unpaid = (SHIFT_MAX + 2) * step - 1;
    return t->unpaid < step ? 0 : t->unpaid / step - 1;
}

/* Chooses the size of the peer's next group of messages, and the sample within it. The place is random: with a fixed
 * one, a publisher that alternates between two subjects would have only one of them counted. */
static void choose_next_sample(struct traffic *t, struct peer *p)
{
    struct traffic_sampler *s = &p->sampler;
    unsigned shift = pay_for_sample(t, p->shard);
    uint32_t last;
    uint32_t place;

    if (s->taken < SHIFT_MAX * PEER_STEP && ++s->taken / PEER_STEP < shift)
        shift = s->taken / PEER_STEP;
    last = (UINT32_C(1) << shift) - 1;
    place = (uint32_t)random_next(&t->random) & last;
    s->skip = (int32_t)(s->behind + place);
    s->behind = (uint16_t)(last - place);
    s->shift = (uint8_t)shift;
}

void traffic_count(struct peer *from, const struct traffic_sample *sample)
{
    struct shard *shard = from->shard;

    if (!is_counting(shard)) {
        from->sampler.skip = INT32_MAX; /* until the next second */
        return;
    }
    add_sample(shard->traffic, from, sample);
    choose_next_sample(shard->traffic, from);
}

/* --- reading ---------------------------------------------------------------------------------- */

uint64_t traffic_window_ns(enum traffic_window window, uint64_t now_ns)
{
    uint64_t period_ns = SHORT_PERIOD_NS * (window == TRAFFIC_LONG ? SHORT_PERIODS_PER_LONG : 1);

    return period_ns + now_ns % period_ns;
}

static void add_counts(struct traffic_counts *counts, const struct tally *tally)
{
    counts->msgs += tally->msgs;
    counts->bytes += tally->bytes;
    counts->no_subscribers += tally->no_subscribers;
    counts->variance += tally->variance;
}

static struct traffic_counts read_cell(struct cell cell, const struct traffic_query *query)
{
    uint32_t period = (uint32_t)(query->now_ns / SHORT_PERIOD_NS);
    struct traffic_counts counts = {0};

    if (period > cell.period)
        advance_cell(&cell, period);
    add_counts(&counts, &cell.current);
    if (query->window == TRAFFIC_RECENT) {
        add_counts(&counts, &cell.previous);
    } else {
        add_counts(&counts, &cell.earlier);
        add_counts(&counts, &cell.previous_long);
    }
    return counts;
}

bool traffic_next(const struct shard *shard, const struct traffic_query *query, uint32_t *at,
                  struct traffic_row *row)
{
    const struct list *list = shard->traffic == NULL ? NULL : &shard->traffic->lists[query->list];

    while (list != NULL && *at < list->bucket_count * WAYS) {
        uint32_t i = (*at)++;
        const struct bucket *bucket = &list->buckets[i / WAYS];
        const struct cell *cell = &bucket->cells[i % WAYS];

        if (bucket->keys[i % WAYS] == 0 ||
            (query->account != NULL && cell->account != query->account))
            continue;
        *row = (struct traffic_row){.account = cell->account,
                                    .key = bucket->keys[i % WAYS],
                                    .reason = cell->reason,
                                    .counts = read_cell(*cell, query)};
        if (list->subjects != NULL)
            row->subject = list->subjects[i];
        if (list->senders != NULL)
            row->sender = list->senders[i];
        if (row->counts.msgs > 0)
            return true;
    }
    return false;
}
