#include "lib/nats/subject.h"
#include "node/protocols/mqtt/mqtt_topics.h"

#include <criterion/criterion.h>

#define B(text) bytes_of(text, sizeof(text) - 1)
#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static char out[70000];

static bool has_topic(const char *subject, const char *expected)
{
    struct bytes topic;

    return mqtt_subject_to_topic(bytes_of_str(subject), out, &topic) &&
           bytes_equal_str(topic, expected);
}

Test(mqtt_topics, topics_have_the_subjects_of_nats_server_or_else_escapes)
{
    static const char *const pairs[][2] = {{"foo/bar", "foo.bar"},
                                           {"/foo", "/.foo"},
                                           {"foo/", "foo./"},
                                           {"foo//bar", "foo./.bar"},
                                           {"a///b", "a././.b"},
                                           {"/", "/./"},
                                           {"a.b", "a//b"},
                                           {"a/.b", "a.//b"},
                                           {"./a", "//.a"},
                                           {"a/b.c/d", "a.b//c.d"},
                                           {"..", "////"},
                                           {"z/Living Room", "z.Living~20Room"},
                                           {"*/~09/>", "~2A.~09.~3E"},
                                           {"~/~~a~2E", "~.~~a~2E"},
                                           {"~20/~ ", "~~20.~~~20"},
                                           {"/a/", "/.a./"},
                                           {"K\xc3\xbc/$x", "K\xc3\xbc.$x"},
                                           {"a*/>>/*.", "a*.>>.*//"}};

    for (size_t i = 0; i < COUNT(pairs); i++) {
        struct bytes subject;

        cr_expect(mqtt_topic_to_subject(bytes_of_str(pairs[i][0]), out, &subject) &&
                      bytes_equal_str(subject, pairs[i][1]),
                  "%s", pairs[i][0]);
        cr_expect(has_topic(pairs[i][1], pairs[i][0]), "%s", pairs[i][1]);
    }
}

Test(mqtt_topics, each_short_topic_returns_from_its_subject)
{
    for (size_t n = 1; n < 299593; n++) { /* up to 6 characters */
        char topic[8] = "";
        char text[MQTT_SUBJECT_BYTES_MAX(7) + 1] = "";
        struct bytes subject;
        size_t len = 0;

        for (size_t rest = n; rest > 0; rest = (rest - 1) / 8)
            topic[len++] = "A./~20 *"[(rest - 1) % 8];
        if (!mqtt_topic_to_subject(bytes_of(topic, len), text, &subject) ||
            subject.len > MQTT_SUBJECT_BYTES_MAX(len) ||
            subject_check_publish(subject) != STATUS_OK || !bytes_is_word(subject) ||
            !has_topic(text, topic))
            cr_assert_fail("%s", topic);
    }
}

Test(mqtt_topics, topics_without_a_subject_are_refused)
{
    static const char *const topics[] = {
        "",     "+",     "a/#",      "a+",           "#a",
        "\xff", "a\xc3", "\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80",
        "a\tb", "a\nb",  "\x7f",     "\xef\xbf\xbf"};
    struct bytes subject;

    for (size_t i = 0; i < COUNT(topics); i++)
        cr_expect(!mqtt_topic_to_subject(bytes_of_str(topics[i]), out, &subject), "%zu", i);
    cr_expect(!mqtt_topic_to_subject(B("a\0b"), out, &subject));
}

Test(mqtt_topics, some_subjects_have_no_topic)
{
    static const char *const subjects[] = {
        "/",     "a+",  "a.#",  "\xff",  "a/b",  "a/",    "/a",   "a./b",     "a/.b",
        "a///b", "///", "a~2A", "~~~3E", "~3Ea", "a\x01", "\x7f", "\xc2\x85", "\xef\xb7\x90"};
    static char long_subject[65536];
    struct bytes topic;

    for (size_t i = 0; i < COUNT(subjects); i++)
        cr_expect(!mqtt_subject_to_topic(bytes_of_str(subjects[i]), out, &topic), "%zu", i);
    cr_expect(!mqtt_subject_to_topic(B("a\0b"), out, &topic));
    memset(long_subject, 'a', sizeof long_subject);
    cr_expect(mqtt_subject_to_topic(bytes_of(long_subject, 65535), out, &topic));
    cr_expect(!mqtt_subject_to_topic(bytes_of(long_subject, 65536), out, &topic));
}

Test(mqtt_topics, filters_become_one_or_two_subscriptions)
{
    static const struct {
        const char *filter, *subject, *parent, *group;
    } cases[] = {{"foo/#", "foo.>", "foo", ""},
                 {"+/#", "*.>", "*", ""},
                 {"#", ">", "", ""},
                 {"/#", "/.>", "", ""},
                 {"a//#", "a./.>", "a./", ""},
                 {"foo/+", "foo.*", "", ""},
                 {"$SYS/+/", "$SYS.*./", "", ""},
                 {"$share/g/+/a/#", "*.a.>", "*.a", "g"},
                 {"$share/g h/*/a b/#", "~2A.a~20b.>", "~2A.a~20b", "g~20h"},
                 {"$shared/a", "$shared.a", "", ""}};

    for (size_t i = 0; i < COUNT(cases); i++) {
        struct mqtt_subjects s;

        cr_assert(mqtt_filter_to_subjects(bytes_of_str(cases[i].filter), out, &s), "%zu", i);
        cr_expect(bytes_equal_str(s.subject, cases[i].subject) &&
                      bytes_equal_str(s.parent, cases[i].parent) &&
                      bytes_equal_str(s.group, cases[i].group),
                  "%s", cases[i].filter);
    }
}

Test(mqtt_topics, wrong_filters_are_refused)
{
    static const char *const filters[] = {
        "",        "a/#/b",    "#/",        "foo#",      "a+",         "+a",
        "$MQTT/a", "$share/g", "$share/g/", "$share//a", "$share/+/a", "$share/g/$MQTT/#"};
    struct mqtt_subjects subjects;

    for (size_t i = 0; i < COUNT(filters); i++)
        cr_expect(!mqtt_filter_to_subjects(bytes_of_str(filters[i]), out, &subjects), "%s",
                  filters[i]);
}
