#include "node/config/read/pattern_index.h"

#include "lib/base/array.h"
#include "lib/nats/subject.h"

#include <stdlib.h>

/* The root of a scope has the scope as its parent, and an empty token. */
struct node {
    const void *parent;
    struct bytes token;
    struct node *first_child;
    struct node *next_sibling;
    struct pattern_numbers numbers; /* of the patterns that end here */
};

static uint32_t hash_node(const struct node *node)
{
    return bytes_hash(node->token) ^
           bytes_hash(bytes_of((const char *)&node->parent, sizeof node->parent));
}

static bool is_same_node(const void *item, const void *key)
{
    const struct node *a = item;
    const struct node *b = key;

    return a->parent == b->parent && bytes_equal(a->token, b->token);
}

static struct node *find_child(const struct pattern_index *index, const void *parent,
                               struct bytes token)
{
    struct node key = {.parent = parent, .token = token};

    return table_find(&index->nodes, hash_node(&key), is_same_node, &key);
}

static bool add_number(struct pattern_numbers *numbers, uint32_t number)
{
    if (!array_grow(&numbers->items, &numbers->cap, numbers->count + 1, sizeof number))
        return false;
    numbers->items[numbers->count++] = number;
    return true;
}

/* <siblings> is NULL for a root. */
static struct node *get_child(struct pattern_index *index, const void *parent, struct bytes token,
                              struct node **siblings)
{
    struct node *node = find_child(index, parent, token);

    if (node != nullptr)
        return node;
    node = malloc(sizeof *node);
    if (node == nullptr)
        return nullptr;
    *node = (struct node){.parent = parent, .token = token};
    if (!table_add(&index->nodes, hash_node(node), node)) {
        free(node);
        return nullptr;
    }
    if (siblings != nullptr) {
        node->next_sibling = *siblings;
        *siblings = node;
    }
    return node;
}

bool pattern_index_add(struct pattern_index *index, const void *scope, struct bytes pattern,
                       uint32_t number)
{
    struct node *node = get_child(index, scope, bytes_of_str(""), nullptr);

    for (struct bytes token; node != nullptr && subject_next_token(&pattern, &token);)
        node = get_child(index, node, token, &node->first_child);
    return node != nullptr && add_number(&node->numbers, number);
}

bool pattern_index_has_scope(const struct pattern_index *index, const void *scope)
{
    return find_child(index, scope, bytes_of_str("")) != nullptr;
}

/* A node that the search has reached, and the tokens that it has yet to match. There is no recursion, because a pattern
 * can have any number of tokens. */
struct step {
    const struct node *node;
    struct bytes rest; /* without data at the end */
};

struct steps {
    struct step *items;
    uint32_t count;
    uint32_t cap;
    bool has_failed;
};

static void push(struct steps *steps, const struct node *node, struct bytes rest)
{
    if (node == nullptr)
        return;
    if (array_grow(&steps->items, &steps->cap, steps->count + 1, sizeof *steps->items))
        steps->items[steps->count++] = (struct step){node, rest};
    else
        steps->has_failed = true;
}

static void push_children(const struct pattern_index *index, struct steps *steps, struct step step,
                          enum pattern_relation relation)
{
    const struct bytes end = {};
    struct bytes token;

    subject_next_token(&step.rest, &token);
    /* A ">" in the index takes whatever is left. */
    push(steps, find_child(index, step.node, bytes_of_str(">")), end);
    if (!subject_is_star(token) && !subject_is_tail(token)) {
        push(steps, find_child(index, step.node, token), step.rest);
        push(steps, find_child(index, step.node, bytes_of_str("*")), step.rest);
    } else if (relation == PATTERN_OVERLAPS) {
        /* A sought wildcard overlaps every other child, and a ">" also all their descendants. */
        for (const struct node *child = step.node->first_child; child != nullptr;
             child = child->next_sibling) {
            if (!subject_is_tail(child->token))
                push(steps, child, step.rest);
            if (subject_is_tail(token) && child->first_child != nullptr)
                push(steps, child, token);
        }
    } else if (subject_is_star(token)) {
        push(steps, find_child(index, step.node, token), step.rest);
    }
}

static int compare_numbers(const void *a, const void *b)
{
    return (*(const uint32_t *)a > *(const uint32_t *)b) -
           (*(const uint32_t *)a < *(const uint32_t *)b);
}

bool pattern_index_find(const struct pattern_index *index, const void *scope, struct bytes sought,
                        enum pattern_relation relation, struct pattern_numbers *out)
{
    struct steps steps = {};

    push(&steps, find_child(index, scope, bytes_of_str("")), sought);
    while (steps.count > 0) {
        struct step step = steps.items[--steps.count];

        if (step.rest.data != nullptr)
            push_children(index, &steps, step, relation);
        for (uint32_t i = 0; step.rest.data == nullptr && i < step.node->numbers.count; i++)
            steps.has_failed |= !add_number(out, step.node->numbers.items[i]);
    }
    free(steps.items);
    if (out->count > 1)
        qsort(out->items, out->count, sizeof *out->items, compare_numbers);
    return !steps.has_failed;
}

void pattern_index_fini(struct pattern_index *index)
{
    struct node *node;

    for (uint32_t at = 0; (node = table_next(&index->nodes, &at)) != nullptr;) {
        free(node->numbers.items);
        free(node);
    }
    table_fini(&index->nodes);
}
