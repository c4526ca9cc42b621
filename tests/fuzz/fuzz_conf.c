/* fuzz_conf: any bytes as a configuration file. They must give a tree, or an error with its place, and leak
 * nothing. The text has no file name, so "include" reads no files. */
#include "lib/base/conf.h"

#include <assert.h>

/* Checks every value. Values of variables are checked at each use; CONF_VALUES_MAX limits that. */
static void check_values(const struct conf_value *value)
{
    assert(value->place.file != NULL && value->place.line > 0 && value->place.column > 0);
    assert(value->kind != CONF_STRING || value->text[value->text_len] == '\0');
    conf_get_duration(value, &(int64_t){});
    if (value->kind != CONF_MAP && value->kind != CONF_ARRAY)
        return;
    for (const struct conf_value *member = value->first; member != NULL; member = member->next) {
        assert((member->key != NULL) == (value->kind == CONF_MAP));
        assert(member->key == NULL || conf_find(value, member->key) != NULL);
        check_values(member);
    }
}

static void check_loss(void *arg, const struct conf_value *by, const struct conf_value *before,
                       const struct conf_value *loss)
{
    (void)arg;
    assert(by != before && by->key != NULL && before->key != NULL && loss->key != NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes text = bytes_of((const char *)data, size);
    struct conf_merge_rules rules = {.free_names = "accounts a", .replaced = check_loss};
    struct conf_error error;
    struct conf *conf = conf_read_text(text, NULL, &error);
    int64_t number;

    if (conf == NULL) {
        assert(error.message[0] != '\0' && strchr(error.message, '\n') == NULL);
        assert(error.place.line > 0 && error.place.column > 0);
    } else {
        for (const struct conf_value *v = conf_root(conf)->first; v != NULL; v = v->next)
            check_values(v);
        if (conf_merge(conf, &rules, &error)) {
            for (const struct conf_value *v = conf_root(conf)->first; v != NULL; v = v->next)
                check_values(v);
        }
        conf_free(conf);
    }
    conf_parse_duration(text, &number);
    conf_parse_integer(text, &number);
    return 0;
}
