/* event_id.h describes the format. This file compares the following times of a sequence (sequences.h has a diagram):
 *
 *     first_ns      the earliest time in the sequence that this node knows of
 *     released_ns   readers may have the messages up to here
 *     settled_ns    each message up to here has arrived, or was skipped. For a folded sequence, this is its end
 *     known_ns      some node has messages up to here
 *
 * released_ns <= settled_ns <= known_ns always holds, and settled_ns < known_ns means that there is a hole.
 *
 * For example, the sequences A and B have ended at 10 and 20 and are folded, and a reader has C up to 35. Its id lists
 * (C, 35), with the floor 20 and the digest d(A, 10) + d(B, 20). The node that reads the id subtracts d() for each
 * unlisted sequence that ends by 20 in its own store. If that node has A only up to 8, or also has a sequence that has
 * ended at 15, the result is not 0. The node then cannot tell which messages the reader has.
 *
 * Nodes fold at different moments, so the reading node goes by the floor and never by its own <is_folded>. */
#include "node/features/values/event_id.h"

#include "node/features/values/exchange.h"

#define QUIET_NS (600 * CLOCK_NS_PER_SEC) /* then the sequence of a node that is gone has ended */
/* The digest covers this time before the floor. Nodes may have forgotten earlier sequences. */
#define DIGESTED_NS (CLOCK_NS_PER_SEC * 24 * 3600)

/* The widths of the fields, in characters of six bits. */
enum { ACCOUNT_LEN = 3, COUNT_LEN = 2, SEQUENCE_LEN = 5, TIME_LEN = 11, DIGEST_LEN = 6 };

/* The field "count" also carries two flags, and the rank of the id's message (rank_of()). */
enum { COUNT_MASK = 63, HAS_FLOOR = 64, IS_CUT = 128, RANK_SHIFT = 8, NO_MESSAGE = 15 };

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

struct id {
    uint64_t account;    /* a digest of its name */
    uint64_t default_ns; /* the reader has all unlisted sequences at least up to here */
    uint64_t floor_ns;   /* it has all of the unlisted sequences that end by this time */
    uint32_t digest;     /* the sum of digest_end() of the folded sequences */
    uint32_t count;
    uint32_t rank;
    bool is_cut; /* some sequences did not fit into <listed> */
    struct vector_item listed[EVENT_ID_SEQUENCES_MAX];
};

static uint64_t digest_account(const char *name)
{
    return bytes_digest(bytes_of_str(name), 0) >> (64 - 6 * ACCOUNT_LEN);
}

/* Returns how many listed pairs come after pair <index> in the order of entries, up to NO_MESSAGE. */
static uint32_t rank_of(const struct id *id, uint32_t index)
{
    uint32_t rank = 0;

    for (uint32_t i = 0; i < id->count; i++) {
        rank += id->listed[i].time_ns > id->listed[index].time_ns ||
                (id->listed[i].time_ns == id->listed[index].time_ns && i > index);
    }
    return rank < NO_MESSAGE ? rank : NO_MESSAGE;
}

/* Returns what a folded sequence adds to the digest. Old sequences add nothing, since other nodes may not
 * know them. */
static uint32_t digest_end(const struct sequence *sequence, const struct id *id)
{
    return sequence->settled_ns <= id->default_ns
               ? 0
               : (uint32_t)bytes_digest(bytes_of("", 0), sequence->settled_ns ^ sequence->id);
}

/* --- writing ---------------------------------------------------------------------------------- */

static char *put_digits(char *out, uint64_t number, int len)
{
    while (len-- > 0)
        *out++ = digits[number >> 6 * len & 63];
    return out;
}

static void write_id(const struct id *id, struct buffer *out)
{
    bool has_floor = id->floor_ns != 0 || id->default_ns != 0;
    char text[EVENT_ID_MAX];
    char *at = put_digits(text, id->account, ACCOUNT_LEN);

    at = put_digits(at,
                    id->count | (has_floor ? HAS_FLOOR : 0) | (id->is_cut ? IS_CUT : 0) |
                        id->rank << RANK_SHIFT,
                    COUNT_LEN);
    if (has_floor) {
        at = put_digits(at, id->default_ns, TIME_LEN);
        at = put_digits(at, id->floor_ns, TIME_LEN);
        at = put_digits(at, id->digest, DIGEST_LEN);
    }
    for (uint32_t i = 0; i < id->count; i++) {
        /* The lowest two bits of the id are the kind, which is always SEQUENCE_HISTORY here. */
        at = put_digits(at, id->listed[i].sequence_id >> 2, SEQUENCE_LEN);
        at = put_digits(at, id->listed[i].time_ns, TIME_LEN);
    }
    buffer_put(out, bytes_of(text, (size_t)(at - text)));
}

/* Returns the time up to which the reader has the sequence with the index <i>. */
static uint64_t reached_ns(const struct sequences *sequences, const struct version_vector *position,
                           uint32_t i)
{
    return position == NULL ? sequences->items[i].released_ns : position->items[i].time_ns;
}

/* Appends a second id, whose only pair is the message. Version 1.1 ignores it. The position has just reached
 * the message, so if the store has forgotten its sequence, the default is its time. */
static void write_message(const struct store *store, const struct version_vector *position,
                          uint32_t sequence_id, struct buffer *out)
{
    const struct sequences *sequences = &store->sequences;
    const struct sequence *sequence = sequences_find(sequences, sequence_id);
    struct id id = {.account = digest_account(store->name), .count = 1};

    id.listed[0].sequence_id = sequence_id;
    if (sequence != nullptr) {
        id.listed[0].time_ns =
            reached_ns(sequences, position, (uint32_t)(sequence - sequences->items));
    } else {
        id.listed[0].time_ns = position == nullptr ? sequences->horizon_ns : position->default_ns;
    }
    write_id(&id, out);
}

void event_id_write(const struct store *store, const struct version_vector *position,
                    uint32_t message_sequence_id, struct buffer *out)
{
    const struct sequences *sequences = &store->sequences;
    struct id id = {.account = digest_account(store->name),
                    .rank = NO_MESSAGE,
                    .default_ns = position == NULL ? sequences->horizon_ns : position->default_ns};

    for (uint32_t i = 0; i < sequences->count; i++) {
        if (sequences->items[i].is_folded &&
            reached_ns(sequences, position, i) >= sequences->items[i].settled_ns)
            id.floor_ns = max_of(id.floor_ns, sequences->items[i].settled_ns);
    }
    id.default_ns = max_of(id.default_ns, id.floor_ns - min_of(id.floor_ns, DIGESTED_NS));
    for (uint32_t i = 0; i < sequences->count; i++) {
        const struct sequence *sequence = &sequences->items[i];
        uint64_t time_ns = reached_ns(sequences, position, i);

        /* A sequence of which the reader has nothing yet is left out, unless it begins by the floor: the reading node
         * could then mistake it for a folded one. */
        if (!sequence_is_history(sequence->id) || sequence->first_ns > max_of(time_ns, id.floor_ns))
            continue;
        if (sequence->is_folded && time_ns >= sequence->settled_ns &&
            sequence->id != message_sequence_id)
            id.digest += digest_end(sequence, &id);
        else if (id.count < EVENT_ID_SEQUENCES_MAX)
            id.listed[id.count++] = (struct vector_item){time_ns, sequence->id};
        else
            id.is_cut = true;
    }
    for (uint32_t i = 0; i < id.count; i++) {
        if (id.listed[i].sequence_id == message_sequence_id)
            id.rank = rank_of(&id, i);
    }
    write_id(&id, out);
    if (message_sequence_id != 0 && id.rank == NO_MESSAGE)
        write_message(store, position, message_sequence_id, out);
}

void event_id_fold_sequences(struct store *store)
{
    struct sequence *quietest = NULL;
    uint32_t listed = 0;

    for (uint32_t i = 0; i < store->sequences.count; i++) {
        struct sequence *sequence = &store->sequences.items[i];

        if (!sequence_is_history(sequence->id) || sequence->is_folded)
            continue;
        listed++;
        /* A sequence with a hole has not reached its end. */
        if (sequence->known_ns > sequence->settled_ns)
            continue;
        if (sequence->settled_ns + QUIET_NS < store->wall_ns &&
            !exchange_knows_node(store, sequence->id)) {
            sequence->is_folded = true;
            listed--;
        } else if (quietest == NULL || sequence->settled_ns < quietest->settled_ns) {
            quietest = sequence;
        }
    }
    if (listed >= EVENT_ID_SEQUENCES_MAX && quietest != NULL) {
        quietest->is_folded = true;
        store_maintain_in(store, 0);
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Clears *is_valid for other characters, and at the end of the text. */
static uint64_t take_digits(struct bytes *text, int len, bool *is_valid)
{
    uint64_t number = 0;

    for (; len > 0; len--) {
        const char *digit =
            text->len == 0 ? NULL : memchr(digits, text->data[0], sizeof digits - 1);

        if (digit == NULL) {
            *is_valid = false;
            return 0;
        }
        number = number << 6 | (uint64_t)(digit - digits);
        *text = bytes_after(*text, 1);
    }
    return number;
}

static bool take_id(struct bytes *text, struct id *id)
{
    bool is_valid = true;
    uint64_t account = take_digits(text, ACCOUNT_LEN, &is_valid);
    uint64_t count = take_digits(text, COUNT_LEN, &is_valid);

    *id = (struct id){.account = account,
                      .count = count & COUNT_MASK,
                      .rank = (uint32_t)(count >> RANK_SHIFT),
                      .is_cut = (count & IS_CUT) != 0};
    if (id->count > EVENT_ID_SEQUENCES_MAX)
        return false;
    if ((count & HAS_FLOOR) != 0) {
        id->default_ns = take_digits(text, TIME_LEN, &is_valid);
        id->floor_ns = take_digits(text, TIME_LEN, &is_valid);
        id->digest = (uint32_t)take_digits(text, DIGEST_LEN, &is_valid);
    }
    for (uint32_t i = 0; i < id->count; i++) {
        id->listed[i].sequence_id =
            take_digits(text, SEQUENCE_LEN, &is_valid) << 2 | SEQUENCE_HISTORY;
        id->listed[i].time_ns = take_digits(text, TIME_LEN, &is_valid);
    }
    return is_valid;
}

/* Finds the next id of this account in a text that may have several, and moves *text past it. */
static bool find_id(const char *account, struct bytes *text, struct id *id)
{
    while (take_id(text, id)) {
        if (id->account == digest_account(account))
            return true;
    }
    return false;
}

bool event_id_is_valid(const struct account *account, struct bytes text)
{
    struct id id;

    return find_id(account_view(account).name, &text, &id);
}

/* Compares the listed sequences with what this node has. */
static enum id_result check_listed(const struct sequences *sequences, const struct id *id)
{
    enum id_result result = id->is_cut ? ID_WAS_TOO_LONG : ID_IS_KNOWN;

    for (uint32_t i = 0; i < id->count; i++) {
        const struct sequence *sequence =
            sequences_find(sequences, (uint32_t)id->listed[i].sequence_id);

        if (id->listed[i].time_ns >
            (sequence == NULL ? sequences->horizon_ns : sequence->settled_ns))
            result = ID_IS_AHEAD;
        else if (sequence != NULL && id->listed[i].time_ns > sequence->released_ns &&
                 result == ID_IS_KNOWN)
            result = ID_IS_EARLY;
    }
    return result;
}

/* Returns the pair of the message that has this id, or zeros if it belongs to no message. <rest> follows the id. */
static struct vector_item find_message(const struct store *store, const struct id *id,
                                       struct bytes rest)
{
    struct id second;

    if (id->rank == NO_MESSAGE)
        return find_id(store->name, &rest, &second) ? second.listed[0] : (struct vector_item){};
    for (uint32_t i = 0; i < id->count; i++) {
        if (rank_of(id, i) == id->rank)
            return id->listed[i];
    }
    return (struct vector_item){};
}

/* Turns the position of an id into the end of the page before it.
 *
 * The default stands for all sequences that the store has forgotten, perhaps only since it wrote the id. The page has
 * these up to the latest time that the id has for any of them. */
static void end_page(const struct sequences *sequences, const struct id *id,
                     struct vector_item message, struct version_vector *end)
{
    const struct sequence *sequence = sequences_find(sequences, (uint32_t)message.sequence_id);
    uint64_t forgotten_ns = max_of(id->default_ns, id->floor_ns);
    uint64_t *time_ns =
        sequence == nullptr ? &end->default_ns : &end->items[sequence - sequences->items].time_ns;

    for (uint32_t i = 0; i < id->count; i++) {
        if (sequences_find(sequences, (uint32_t)id->listed[i].sequence_id) == nullptr)
            forgotten_ns = max_of(forgotten_ns, id->listed[i].time_ns);
    }
    end->default_ns = min_of(forgotten_ns, sequences->horizon_ns);
    if (message.time_ns > 0)
        *time_ns = min_of(*time_ns, message.time_ns - 1);
}

enum id_result event_id_read(const struct store *store, struct bytes text, bool ends_page,
                             struct version_vector *position)
{
    const struct sequences *sequences = &store->sequences;
    enum id_result result;
    struct version_vector listed;
    struct id id;

    if (!find_id(store->name, &text, &id))
        return ID_IS_FOREIGN;
    result = check_listed(sequences, &id);
    listed = (struct version_vector){NEVER, id.listed, id.count};
    /* The default applies to sequences that the store learns of later. Those begin at the horizon, and a later default
     * would make the reader skip their first messages. */
    position->default_ns = min_of(id.default_ns, sequences->horizon_ns);
    for (uint32_t i = 0; i < sequences->count; i++) {
        const struct sequence *sequence = &sequences->items[i];
        uint64_t time_ns = version_vector_time(&listed, sequence->id);

        /* NEVER means that the id does not list the sequence. If such a sequence goes on after the floor, it is new
         * to the reader. Otherwise it should be a folded one, and subtracting all of these must leave a digest of 0. */
        if (time_ns == NEVER && sequence->settled_ns > id.floor_ns)
            time_ns = id.default_ns;
        else if (time_ns == NEVER && sequence_is_history(sequence->id))
            id.digest -= digest_end(sequence, &id);
        position->items[i].time_ns = min_of(time_ns, sequence->released_ns);
    }
    if (ends_page) {
        end_page(sequences, &id, find_message(store, &id, text), position);
        if (id.default_ns < sequences->horizon_ns)
            return result; /* the digest may include sequences that the store has forgotten since */
    }
    if (result != ID_IS_KNOWN || id.digest == 0)
        return result;
    /* The digests differ. event_id_fold_sequences() keeps the list one below its limit, if necessary by folding
     * sequences that have not ended. With a list of that length, this is the likely cause. */
    return id.count + 1 >= EVENT_ID_SEQUENCES_MAX ? ID_WAS_TOO_LONG : ID_IS_AHEAD;
}
