#include "lib/nats/interest.h"

#include "lib/nats/subject.h"

#include <assert.h>
#include <stdlib.h>

/* A tree node: one or more tokens that some patterns with wildcards have in common. Patterns that share no more tokens
 * need one node each, however long they are. */
struct interest_node {
    struct interest_node *parent;
    struct interest_node *star;    /* the child whose label begins with "*" */
    struct interest_entry *here;   /* entries whose pattern ends with this label */
    struct interest_entry *beyond; /* entries whose pattern ends with '>' after this label */
    uint32_t child_count;          /* <star>, and the others, which are in <edges> */
    uint32_t hash;                 /* of the parent and the first token, in <edges> */
    uint32_t salt;                 /* stands for this node in its children's <hash> */
    uint32_t label_len;
    char label[]; /* "orders.*.paid" */
};

struct edge {
    const struct interest_node *parent;
    struct bytes token;
};

static uint32_t edge_hash(const struct edge *edge)
{
    return bytes_hash(edge->token) ^ edge->parent->salt;
}

/* Removes and returns the first token. There are more tokens while rest->data is not NULL. */
static struct bytes take_token(struct bytes *rest)
{
    struct bytes token = {0};

    subject_next_token(rest, &token);
    return token;
}

static struct bytes first_token(struct bytes text)
{
    return take_token(&text);
}

static struct bytes label_of(const struct interest_node *node)
{
    return bytes_of(node->label, node->label_len);
}

static bool edge_is(const void *item, const void *key)
{
    const struct interest_node *node = item;
    const struct edge *edge = key;

    return node->parent == edge->parent && bytes_equal(first_token(label_of(node)), edge->token);
}

static struct bytes pattern_of(const struct interest *in, const struct interest_entry *entry)
{
    return bytes_of((const char *)entry + in->text_at, entry->pattern_len);
}

struct literal {
    const struct interest *in;
    struct bytes pattern;
};

static bool pattern_is(const void *item, const void *key)
{
    const struct interest_entry *entry = item;
    const struct literal *literal = key;

    return bytes_equal(pattern_of(literal->in, entry), literal->pattern);
}

static void ring_insert(struct interest_entry **ring, struct interest_entry *entry)
{
    struct interest_entry *head = *ring;

    if (head == NULL) {
        entry->next = entry->prev = entry;
        *ring = entry;
        return;
    }
    entry->next = head;
    entry->prev = head->prev;
    head->prev->next = entry;
    head->prev = entry;
}

static void ring_remove(struct interest_entry **ring, struct interest_entry *entry)
{
    if (*ring == entry)
        *ring = entry->next == entry ? NULL : entry->next;
    entry->prev->next = entry->next;
    entry->next->prev = entry->prev;
}

bool interest_init(struct interest *in, size_t text_at)
{
    *in = (struct interest){.text_at = text_at};
    in->root = calloc(1, sizeof *in->root);
    return in->root != NULL;
}

void interest_fini(struct interest *in)
{
    assert(in->entry_count == 0);
    table_fini(&in->literals);
    table_fini(&in->edges);
    free(in->root);
    free(in->changes);
    in->root = NULL;
    in->changes = NULL;
}

/* Returns the child whose label begins with this literal token. */
static struct interest_node *node_child(const struct interest *in, const struct interest_node *node,
                                        struct bytes token)
{
    struct edge edge = {.parent = node, .token = token};

    if (table_count(&in->edges) == 0)
        return NULL;
    return table_find(&in->edges, edge_hash(&edge), edge_is, &edge);
}

/* The salt is a serial number rather than the address, so that walks have the same order in each simulation. */
static struct interest_node *node_new(struct interest *in, struct bytes label)
{
    struct interest_node *node = calloc(1, sizeof *node + label.len);

    if (node != NULL) {
        node->salt = ++in->nodes_made * UINT32_C(0x85ebca6b);
        node->label_len = (uint32_t)label.len;
        memcpy(node->label, label.data, label.len);
    }
    return node;
}

static struct interest_node *node_add_child(struct interest *in, struct interest_node *node,
                                            struct bytes label)
{
    struct interest_node *child = node_new(in, label);
    struct edge edge = {.parent = node, .token = first_token(label)};

    if (child == NULL)
        return NULL;
    child->parent = node;
    child->hash = edge_hash(&edge);
    if (subject_is_star(edge.token)) {
        node->star = child;
    } else if (!table_add(&in->edges, child->hash, child)) {
        free(child);
        return NULL;
    }
    node->child_count++;
    return child;
}

/* Splits <node> before the token at <at> of its label. Returns the new node for the tokens before, which is its parent.
 * NULL when memory is out; then nothing has changed. */
static struct interest_node *node_split(struct interest *in, struct interest_node *node, size_t at)
{
    struct interest_node *upper = node_new(in, bytes_of(node->label, at - 1));
    struct interest_node *parent = node->parent;
    struct edge edge = {.parent = upper, .token = first_token(bytes_after(label_of(node), at))};
    bool is_star = subject_is_star(edge.token);
    uint32_t hash;

    if (upper == NULL)
        return NULL;
    hash = edge_hash(&edge);
    if (!is_star && !table_add(&in->edges, hash, node)) {
        free(upper);
        return NULL;
    }
    upper->parent = parent;
    upper->hash = node->hash;
    upper->child_count = 1;
    if (parent->star == node)
        parent->star = upper;
    else
        table_replace(&in->edges, node->hash, node, upper);
    if (is_star)
        upper->star = node;
    node->parent = upper;
    node->hash = hash;
    node->label_len -= (uint32_t)at;
    memmove(node->label, node->label + at, node->label_len);
    return upper;
}

/* Frees <node>, and its ancestors, as far as they are no longer needed. */
static void node_prune(struct interest *in, struct interest_node *node)
{
    while (node != in->root && node->child_count == 0 && node->here == NULL &&
           node->beyond == NULL) {
        struct interest_node *parent = node->parent;

        if (parent->star == node)
            parent->star = NULL;
        else
            table_remove(&in->edges, node->hash, node);
        parent->child_count--;
        free(node);
        node = parent;
    }
}

/* Returns how many bytes of <label> are also the first tokens of <path>, with the dot behind them if there is one. */
static size_t common_len(struct bytes label, struct bytes path)
{
    size_t common = 0;

    while (label.data != NULL && path.data != NULL) {
        struct bytes token = take_token(&label);

        if (!bytes_equal(token, take_token(&path)))
            break;
        common += token.len + 1;
    }
    return common;
}

/* Removes a final '>' with the dot before it. False if there is none. */
static bool strip_tail(struct bytes *pattern)
{
    if (pattern->data[pattern->len - 1] != '>' ||
        (pattern->len > 1 && pattern->data[pattern->len - 2] != '.'))
        return false;
    pattern->len -= pattern->len > 1 ? 2 : 1;
    return true;
}

/* Returns the node at which <path> ends, a pattern without its '>'. Creates missing nodes if <make_missing> is true.
 * NULL when memory is out, or if a node is missing and was not created. */
static struct interest_node *find_node(struct interest *in, struct bytes path, bool make_missing)
{
    struct interest_node *node = in->root;

    while (path.len > 0) {
        struct bytes token = first_token(path);
        struct interest_node *child =
            subject_is_star(token) ? node->star : node_child(in, node, token);
        size_t common;

        if (child == NULL)
            return make_missing ? node_add_child(in, node, path) : NULL;
        common = common_len(label_of(child), path);
        if (common < child->label_len && make_missing)
            child = node_split(in, child, common);
        else if (common < child->label_len)
            return NULL;
        if (child == NULL)
            return NULL;
        node = child;
        path = common < path.len ? bytes_after(path, common) : bytes_of("", 0);
    }
    return node;
}

static struct interest_entry *find_literal(const struct interest *in, struct bytes pattern,
                                           uint32_t hash)
{
    struct literal key = {.in = in, .pattern = pattern};

    return table_find(&in->literals, hash, pattern_is, &key);
}

struct interest_entry *interest_find_literal(const struct interest *in, struct bytes pattern)
{
    return find_literal(in, pattern, bytes_hash(pattern));
}

static enum status literal_add(struct interest *in, struct interest_entry *entry, uint32_t hash)
{
    struct interest_entry *head = find_literal(in, pattern_of(in, entry), hash);

    if (head == NULL && !table_add(&in->literals, hash, entry))
        return STATUS_OUT_OF_MEMORY;
    ring_insert(&head, entry);
    return STATUS_OK;
}

static void literal_remove(struct interest *in, struct interest_entry *entry, uint32_t hash)
{
    struct interest_entry *head = find_literal(in, pattern_of(in, entry), hash);
    struct interest_entry *ring = head;

    ring_remove(&ring, entry);
    if (ring == head)
        return;
    if (ring == NULL)
        table_remove(&in->literals, hash, entry);
    else
        table_replace(&in->literals, hash, entry, ring);
}

static enum status wildcard_add(struct interest *in, struct interest_entry *entry)
{
    struct bytes path = pattern_of(in, entry);
    bool has_tail = strip_tail(&path);
    struct interest_node *node = find_node(in, path, true);

    if (node == NULL)
        return STATUS_OUT_OF_MEMORY;
    ring_insert(has_tail ? &node->beyond : &node->here, entry);
    return STATUS_OK;
}

static void wildcard_remove(struct interest *in, struct interest_entry *entry)
{
    struct bytes path = pattern_of(in, entry);
    bool has_tail = strip_tail(&path);
    struct interest_node *node = find_node(in, path, false);

    assert(node != NULL);
    ring_remove(has_tail ? &node->beyond : &node->here, entry);
    node_prune(in, node);
}

static uint16_t first_token_at(struct bytes subject)
{
    return (uint16_t)(1 + INTEREST_STAMPS_FULL +
                      bytes_hash(first_token(subject)) % INTEREST_STAMPS_FIRST);
}

static uint16_t full_at(uint32_t hash)
{
    return (uint16_t)(1 + hash % INTEREST_STAMPS_FULL);
}

struct interest_stamp_at interest_stamp_at(const struct interest *in, struct bytes subject,
                                           uint32_t subject_hash)
{
    if (in->changes == NULL)
        return (struct interest_stamp_at){.changes = &in->early_changes};
    return (struct interest_stamp_at){
        .changes = in->changes, .first = first_token_at(subject), .full = full_at(subject_hash)};
}

static void count_change(struct interest *in, uint32_t counter)
{
    atomic_fetch_add_explicit(in->changes == NULL ? &in->early_changes : &in->changes[counter], 1,
                              memory_order_release);
}

/* Results with early stamps become invalid, and all later stamps are higher. */
bool interest_split(struct interest *in)
{
    if (in->changes == NULL &&
        (in->changes = calloc(INTEREST_COUNTERS, sizeof *in->changes)) != NULL)
        in->changes[INTEREST_COUNTER_ALL] = 3 * ++in->early_changes;
    return in->changes != NULL;
}

static void split_if_busy(struct interest *in)
{
    if (in->changes == NULL && in->early_changes >= INTEREST_SPLIT_CHANGES)
        interest_split(in);
}

static uint32_t wildcard_counter(struct bytes pattern)
{
    struct bytes first = first_token(pattern);

    return subject_is_star(first) || subject_is_tail(first) ? INTEREST_COUNTER_ALL
                                                            : first_token_at(first);
}

static uint32_t counter_of(const struct interest *in, struct bytes pattern)
{
    if (in->changes == NULL)
        return INTEREST_COUNTER_ALL;
    return subject_has_wildcard(pattern) ? wildcard_counter(pattern) : full_at(bytes_hash(pattern));
}

enum status interest_add(struct interest *in, struct interest_entry *entry)
{
    struct bytes pattern = pattern_of(in, entry);
    bool has_wildcard = subject_has_wildcard(pattern);
    uint32_t hash = has_wildcard ? 0 : bytes_hash(pattern);
    enum status st = subject_check_subscription(pattern);

    if (st != STATUS_OK)
        return st;
    if (has_wildcard && subject_token_count(pattern) > INTEREST_TOKENS_MAX)
        return STATUS_BAD_SUBJECT;
    st = has_wildcard ? wildcard_add(in, entry) : literal_add(in, entry, hash);
    if (st != STATUS_OK)
        return st;
    in->entry_count++;
    in->added_count++;
    split_if_busy(in);
    count_change(in, has_wildcard ? wildcard_counter(pattern) : full_at(hash));
    return STATUS_OK;
}

void interest_remove(struct interest *in, struct interest_entry *entry)
{
    struct bytes pattern = pattern_of(in, entry);
    bool has_wildcard = subject_has_wildcard(pattern);
    uint32_t hash = has_wildcard ? 0 : bytes_hash(pattern);

    if (has_wildcard)
        wildcard_remove(in, entry);
    else
        literal_remove(in, entry, hash);
    in->entry_count--;
    count_change(in, has_wildcard ? wildcard_counter(pattern) : full_at(hash));
}

void interest_touch_pattern(struct interest *in, struct bytes pattern)
{
    split_if_busy(in);
    count_change(in, counter_of(in, pattern));
}

void interest_touch(struct interest *in, const struct interest_entry *entry)
{
    interest_touch_pattern(in, pattern_of(in, entry));
}

void interest_touch_all(struct interest *in)
{
    count_change(in, INTEREST_COUNTER_ALL);
}

struct search {
    const struct interest *in;
    struct interest_patterns *patterns; /* to be filled; NULL: call <visit> for each entry */
    interest_visit_fn *visit;
    void *arg;
    uint32_t visited; /* tree nodes */
    uint32_t visited_max;
};

static bool visit_each_of(struct interest_entry *ring, interest_visit_fn *visit, void *arg)
{
    struct interest_entry *entry = ring;

    if (ring == NULL)
        return true;
    do {
        struct interest_entry *next = entry->next;

        if (!visit(entry, arg))
            return false;
        entry = next;
    } while (entry != ring);
    return true;
}

static bool visit_ring(const struct search *search, struct interest_entry *ring)
{
    if (ring == NULL || search->patterns == NULL)
        return visit_each_of(ring, search->visit, search->arg);
    if (search->patterns->count == INTEREST_PATTERNS_MAX)
        return false;
    search->patterns->entries[search->patterns->count++] = ring;
    return true;
}

/* Removes the tokens that <label> matches. False if it does not match. */
static bool take_label(struct search *search, struct bytes label, struct bytes *rest)
{
    for (uint32_t count = 1; label.data != NULL; count++) {
        struct bytes token = take_token(&label);

        search->visited += count % INTEREST_TOKENS_PER_VISIT == 0;
        if (rest->data == NULL)
            return false;
        if (!bytes_equal(take_token(rest), token) && !subject_is_star(token))
            return false;
    }
    return true;
}

static bool visit_subtree(struct search *search, const struct interest_node *node,
                          struct bytes rest);

static bool visit_child(struct search *search, const struct interest_node *child, struct bytes rest)
{
    bool matches;

    if (child == NULL)
        return true;
    matches = take_label(search, label_of(child), &rest);
    if (++search->visited > search->visited_max)
        return false;
    return !matches || visit_subtree(search, child, rest);
}

/* <rest> is the part of the subject below <node>; its data is NULL if there is none. Recursive, at most as deep as the
 * tree. */
static bool visit_subtree(struct search *search, const struct interest_node *node,
                          struct bytes rest)
{
    if (rest.data == NULL)
        return visit_ring(search, node->here);
    if (!visit_ring(search, node->beyond))
        return false;
    return node->child_count == 0 ||
           (visit_child(search, node_child(search->in, node, first_token(rest)), rest) &&
            visit_child(search, node->star, rest));
}

/* Returns false if the search was stopped. */
static bool search_subject(struct search *search, struct bytes subject, uint32_t *visited)
{
    const struct interest *in = search->in;
    bool is_complete = true;

    search->visited_max = visited == NULL ? INTEREST_VISITS_MAX : *visited;
    if (subject_is_matchable(subject)) {
        is_complete = (table_count(&in->literals) == 0 ||
                       visit_ring(search, find_literal(in, subject, bytes_hash(subject)))) &&
                      visit_subtree(search, in->root, subject);
    }
    if (visited != NULL)
        *visited = search->visited;
    return is_complete;
}

bool interest_match(const struct interest *in, struct bytes subject, interest_visit_fn *visit,
                    void *arg, uint32_t *visited)
{
    struct search search = {.in = in, .visit = visit, .arg = arg};

    return search_subject(&search, subject, visited);
}

bool interest_find_patterns(const struct interest *in, struct bytes subject,
                            struct interest_patterns *patterns, uint32_t *visited)
{
    struct search search = {.in = in, .patterns = patterns};

    patterns->count = 0;
    return search_subject(&search, subject, visited);
}

bool interest_match_literal(const struct interest *in, struct bytes pattern,
                            interest_visit_fn *visit, void *arg)
{
    return visit_each_of(interest_find_literal(in, pattern), visit, arg);
}

/* Visits the entries at <node> and at its chain of "*" children, which are not in <edges>. */
static bool visit_node(const struct interest_node *node, interest_visit_fn *visit, void *arg)
{
    for (; node != NULL; node = node->star) {
        if (!visit_each_of(node->here, visit, arg) || !visit_each_of(node->beyond, visit, arg))
            return false;
    }
    return true;
}

void interest_each(const struct interest *in, interest_visit_fn *visit, void *arg)
{
    bool goes_on = visit_node(in->root, visit, arg);
    void *item;

    for (uint32_t at = 0; goes_on && (item = table_next(&in->literals, &at)) != NULL;)
        goes_on = visit_each_of(item, visit, arg);
    for (uint32_t at = 0; goes_on && (item = table_next(&in->edges, &at)) != NULL;)
        goes_on = visit_node(item, visit, arg);
}

bool interest_walk_on(const struct interest *in, struct interest_walk *walk,
                      interest_visit_fn *visit, void *arg)
{
    bool is_literal = walk->stage == INTEREST_WALK_LITERALS;
    const struct table *table = is_literal ? &in->literals : &in->edges;
    void *item;

    if (walk->slots != table_slots(table))
        walk->at = 0;
    walk->slots = table_slots(table);
    item = table_next(table, &walk->at);
    if (item == NULL && is_literal)
        *walk = (struct interest_walk){.stage = INTEREST_WALK_EDGES};
    else if (is_literal)
        visit_each_of(item, visit, arg);
    else
        visit_node(item == NULL ? in->root : item, visit, arg);
    return item != NULL || is_literal;
}

static uint64_t check_ring(const struct interest *in, const struct interest_entry *ring)
{
    const struct interest_entry *entry = ring;
    uint64_t count = 0;

    if (ring == NULL)
        return 0;
    do {
        assert(entry->next->prev == entry);
        assert(bytes_equal(pattern_of(in, entry), pattern_of(in, ring)));
        entry = entry->next;
        count++;
    } while (entry != ring);
    return count;
}

/* Counts the entries at <node> and at its chain of "*" children, which are not in <edges>. */
static uint64_t check_node(const struct interest *in, const struct interest_node *node)
{
    uint64_t count = 0;

    for (; node != NULL; node = node->star) {
        assert(node->parent == NULL || node->child_count > 0 || node->here != NULL ||
               node->beyond != NULL);
        assert(node->star == NULL || node->star->parent == node);
        count += check_ring(in, node->here) + check_ring(in, node->beyond);
    }
    return count;
}

void interest_check(const struct interest *in)
{
    uint64_t count = check_node(in, in->root);
    const void *item;

    table_check(&in->literals);
    table_check(&in->edges);
    for (uint32_t at = 0; (item = table_next(&in->literals, &at)) != NULL;)
        count += check_ring(in, item);
    for (uint32_t at = 0; (item = table_next(&in->edges, &at)) != NULL;)
        count += check_node(in, item);
    assert(count == in->entry_count);
}
