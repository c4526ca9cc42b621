/* fuzz_registry: three servers that send anything to one lookup daemon.
 *
 * The first byte chooses limits and how input is split. The rest is a script of steps that end with '~' (play.h). The
 * first letter of a step:
 *
 *     A B C   this server sends the rest        a b c   it reads its output
 *     1 2 3   it disconnects and dials again    H I J   the same, and registers
 *     D U X   the first member is drained, undrained, tombstoned
 *     P O     lists subjects with this prefix, or those that overlap this pattern, in every account
 *     T       time passes: one second for each byte of the rest
 *     S       the process is paused for a minute
 *
 * All structures are checked after each step. Servers may only receive valid lines, and all memory must be freed at the
 * end. */
#include "lib/base/log.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/subject.h"
#include "tests/fuzz/play.h"
#include "tests/unit/lookupd/fixture.h"

#include <assert.h>

#define SCRIPT_MAX 65536
#define PASS_SECONDS_MAX 100
#define SERVERS 3

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct server *servers[SERVERS];
static const char *const ids[SERVERS] = {"a", "b", "c"};

static void check_heard(struct bytes text)
{
    const struct parser_limits limits = {.control_line_max = SERVER_SESSION_LINE_MAX,
                                         .payload_max = SERVER_SESSION_ANSWER_MAX,
                                         .headers_allowed = true};
    struct route_event event;

    while (text.len > 0) {
        enum status st = route_parser_next(&limits, &text, &event);

        assert(st == STATUS_OK);
        assert(event.kind != ROUTE_IGNORED && event.kind != ROUTE_CONNECT);
        assert(event.kind != ROUTE_MESSAGE || bytes_equal_str(event.account, "$SYS") ||
               bytes_start_with(event.message.subject, bytes_of_str("$SRV.STATS.")) ||
               bytes_start_with(event.message.subject, bytes_of_str("$SRV.INFO.")));
        assert(event.kind != ROUTE_INTEREST || bytes_equal_str(event.account, "$SYS") ||
               bytes_start_with(event.message.subject, bytes_of_str("_INBOX.")));
    }
}

/* The text of -ERR may repeat what the peer sent, so it is not parsed. The connection is closed anyway. */
static void read_output(unsigned who)
{
    struct buffer *out = &servers[who]->session->out;

    if (!is_closed(servers[who]))
        check_heard(buffer_bytes(out));
    buffer_take(out, out->len);
}

static void reconnect(unsigned who, bool registers)
{
    read_output(who);
    server_leaves(servers[who]);
    servers[who] = registers ? server_registers(ids[who]) : server_dials(ids[who]);
    assert(servers[who] != NULL);
}

static bool visit(void *arg, struct subject *subject)
{
    struct bytes *pattern = arg;

    assert(pattern == NULL || subject_overlap(*pattern, subject_pattern(subject)));
    return true;
}

/* Lists subjects in every account: those with the prefix <text>, or those that overlap it. */
static void list_subjects(char what, struct bytes text)
{
    struct subjects *subjects = &fixture.registry.subjects;
    const struct subjects_account *account;

    for (uint32_t at = 0; (account = table_next(&subjects->accounts, &at)) != NULL;) {
        const struct subjects_scope scope = {.account = subjects_account_name(account)};

        if (what == 'P')
            subjects_with_prefix(subjects, &scope, text, visit, NULL);
        else
            subjects_overlapping(subjects, &scope, text, visit, &text);
    }
}

static void change_first_member(char what)
{
    struct member *member = fixture.registry.members;

    if (member == NULL)
        return;
    if (what == 'D')
        registry_drain(&fixture.registry, member);
    else if (what == 'U')
        registry_undrain(&fixture.registry, member);
    else
        registry_tombstone(&fixture.registry, member);
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what >= 'A' && what <= 'C')
        says_bytes(servers[what - 'A'], rest);
    else if (what >= 'a' && what <= 'c')
        read_output((unsigned)(what - 'a'));
    else if (what >= '1' && what <= '3')
        reconnect((unsigned)(what - '1'), false);
    else if (what >= 'H' && what <= 'J')
        reconnect((unsigned)(what - 'H'), true);
    else if (what == 'D' || what == 'U' || what == 'X')
        change_first_member(what);
    else if (what == 'P' || what == 'O')
        list_subjects(what, rest);
    else if (what == 'T')
        pass(rest.len < PASS_SECONDS_MAX ? (double)rest.len : PASS_SECONDS_MAX);
    else if (what == 'S')
        sleep_through(60);
    fixture.events[0] = '\0';
    fixture_check();
}

static void choose_limits(uint8_t choice)
{
    fixture.byte_by_byte = (choice & 1) != 0;
    if ((choice & 2) != 0)
        fixture.options.max_subjects = 3;
    if ((choice & 4) != 0)
        fixture.options.max_nodes = 2;
    if ((choice & 8) != 0)
        fixture.options.cluster = "shop";
    if ((choice & 16) != 0)
        fixture.options.user = "route";
    if ((choice & 32) != 0)
        fixture.options.max_subject_bytes = 1500;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    log_open(&(struct log_options){.level = LOG_ERROR});
    fixture_open();
    for (unsigned i = 0; i < SERVERS; i++) {
        servers[i] = i == 0 ? server_dials(ids[i]) : server_registers(ids[i]);
        assert(servers[i] != NULL);
    }
    choose_limits(data[0]);
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    for (unsigned i = 0; i < SERVERS; i++)
        read_output(i);
    fixture_close();
    return 0;
}
