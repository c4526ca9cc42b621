#include "node/broker/shard/source.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define ROW_SIZE 256

static const char *const kinds[SOURCE_KINDS] = {
    [SOURCE_CLIENT] = "client",
    [SOURCE_RESPONSE] = "response from another account, or the node itself",
    [SOURCE_ROUTE] = "route",
    [SOURCE_LEAF] = "leaf node",
    [SOURCE_HUB] = "hub",
    [SOURCE_LEAF_RENAMED] = "leaf node, renamed",
    [SOURCE_HUB_RENAMED] = "hub, renamed",
    [SOURCE_ROUTE_REROUTED] = "route, rerouted",
    [SOURCE_LEAF_REROUTED] = "leaf node or hub, rerouted",
    [SOURCE_REFUSED] = "refused by this node",
    [SOURCE_INTAKE] = "a job that has waited",
    [SOURCE_STORED] = "last value from an exchange",
    [SOURCE_SHARD] = "shard",
    [SOURCE_SHARD_QUEUE] = "shard, for a queue group",
    [SOURCE_SHARD_REROUTED] = "shard, rerouted",
    [SOURCE_SHARD_LINKS] = "shard, for links",
    [SOURCE_SHARD_INTAKE] = "shard, for a work queue"};

static void write_places(FILE *out, unsigned places)
{
    static const char *const names[] = {"here", "shards",     "nodes",       "leaf nodes",
                                        "hubs", "next shard", "later shard", "named links"};
    const char *separator = " ";

    for (unsigned bit = 0; bit < sizeof names / sizeof names[0]; bit++) {
        if ((places >> bit & 1) != 0) {
            fprintf(out, "%s%s", separator, names[bit]);
            separator = ", ";
        }
    }
    fputs(" |", out);
}

static void write_row(enum source_kind kind, char row[ROW_SIZE])
{
    static const char *const groups[] = {
        [GROUPS_NONE] = "", [GROUPS_NAMED] = " named", [GROUPS_ALL] = " all"};
    const struct source_rule *rule = &source_rules[kind];
    FILE *out = fmemopen(row, ROW_SIZE, "w");

    cr_assert_not_null(kinds[kind], "source_kind %d needs a name here", kind);
    fprintf(out, "| %s |", kinds[kind]);
    write_places(out, rule->plain);
    fprintf(out, "%s |", groups[rule->groups]);
    write_places(out, rule->members);
    fprintf(out, "%s |%s |%s |\n", rule->reroutes ? " yes" : "", rule->is_stored ? " yes" : "",
            rule->calls_services ? " yes" : "");
    fclose(out);
}

Test(source, the_architecture_prints_each_row_of_the_table)
{
    for (int kind = 0; kind < SOURCE_KINDS; kind++) {
        FILE *page = fopen(NATTER_SOURCE "/docs/internals/delivery.md", "r");
        char row[ROW_SIZE];
        char line[ROW_SIZE];
        bool is_found = false;

        cr_assert_not_null(page);
        write_row((enum source_kind)kind, row);
        while (!is_found && fgets(line, sizeof line, page) != NULL)
            is_found = strcmp(line, row) == 0;
        fclose(page);
        cr_expect(is_found, "docs/internals/delivery.md lacks this row: %s", row);
    }
}
