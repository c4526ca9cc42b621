/* module_settings: implements node_program() of settings_table.h.
 *
 * lib/settings expects one table of options. The first call builds that table from the rows of settings_table.c and
 * the rows of each module. A module's *slot* is its index in node/modules.c. */
#include "node/runtime/settings/settings_table.h"

#include "node/broker/api/module.h"

#include <assert.h>
#include <ctype.h>

#define SECTIONS_MAX 32
#define OPTIONS_MAX 320
#define UNSUPPORTED_MAX 80

struct tables {
    struct settings_program program; /* points to the rest */
    const char *sections[SECTIONS_MAX];
    struct option options[OPTIONS_MAX];
    struct unsupported_option unsupported[UNSUPPORTED_MAX];
    char advice[MODULES_MAX][64];
};

/* Returns the index of the heading, which may exist already. */
static int add_section(struct tables *t, const char *heading)
{
    for (int i = 0; i < t->program.section_count; i++) {
        if (strcmp(t->sections[i], heading) == 0)
            return i;
    }
    assert(t->program.section_count < SECTIONS_MAX);
    t->sections[t->program.section_count] = heading;
    return t->program.section_count++;
}

static void add_option(struct tables *t, struct option row)
{
    assert(t->program.option_count < OPTIONS_MAX);
    t->options[t->program.option_count++] = row;
}

static void add_unsupported(struct tables *t, struct unsupported_option row)
{
    assert(t->program.unsupported_count < UNSUPPORTED_MAX);
    t->unsupported[t->program.unsupported_count++] = row;
}

/* A module's rows have offsets within the module's own struct. That struct lies in options->of_modules, at the
 * module's slot, so the offsets are moved there. */
static void add_module(struct tables *t, unsigned slot)
{
    const struct module *module = modules[slot].module;

    assert(module->options_bytes <= MODULE_OPTIONS_BYTES_MAX);
    for (size_t i = 0; module->options != NULL && module->options[i].name != NULL; i++) {
        struct option row = module->options[i];

        row.section = add_section(t, module->section);
        row.offset += offsetof(struct options, of_modules) + slot * MODULE_OPTIONS_BYTES_MAX;
        add_option(t, row);
    }
    for (size_t i = 0; module->unsupported != NULL && module->unsupported[i].names != NULL; i++)
        add_unsupported(t, module->unsupported[i]);
}

/* For a module that this build lacks: turns its options into errors that name the missing CMake option. */
static void refuse_module(struct tables *t, unsigned slot)
{
    char *advice = t->advice[slot];

    snprintf(advice, sizeof t->advice[0], "build it with -DNATTER_WITH_%s=ON", modules[slot].name);
    for (char *c = strchr(advice, '_'); *c != '\0'; c++)
        *c = (char)toupper((unsigned char)*c);
    add_unsupported(t, (struct unsupported_option){.names = modules[slot].keys,
                                                   .flags = modules[slot].flags,
                                                   .feature = "this option without its module",
                                                   .instead = advice,
                                                   .is_strict = true});
}

const struct settings_program *node_program(void)
{
    static struct tables t;

    if (t.program.name != NULL)
        return &t.program;
    t.program = broker_program;
    t.program.sections = t.sections;
    t.program.options = t.options;
    t.program.unsupported = t.unsupported;
    t.program.section_count = 0;
    t.program.option_count = t.program.unsupported_count = 0;
    for (int i = 0; i < broker_program.section_count; i++)
        add_section(&t, broker_program.sections[i]);
    for (size_t i = 0; i < broker_program.option_count; i++)
        add_option(&t, broker_program.options[i]);
    for (size_t i = 0; i < broker_program.unsupported_count; i++)
        add_unsupported(&t, broker_program.unsupported[i]);
    for (unsigned slot = 0; modules[slot].name != NULL; slot++) {
        if (modules[slot].module == &module_absent)
            refuse_module(&t, slot);
        else
            add_module(&t, slot);
    }
    return &t.program;
}
