/* fuzz_resolver: what another server can send to a full resolver.
 *
 * Each line is one message. Its first byte chooses the subject, and its second one the account and what becomes of the
 * rest: it is sent as it is, or signed as members of "nats" by the operator or by an unknown key. The directory must
 * hold only accounts that the operator has signed, and no unfinished file. */
#include "tests/unit/broker/fake_resolver.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PUSH, PUSH_BY_KEY, DELETE, LIST, LOOKUP, PACK, PACKED, LOOKED_UP, LOGIN, WAIT, STEPS };
enum { RAW, TRUSTED, STRANGE, FORMS };

static const char *const accounts[] = {"A1", "A2", "Asystem", "Aforged"};

static const char *subject_of(unsigned step, const char *key)
{
    static const char *const subjects[][2] = {
        [PUSH] = {"$SYS.REQ.CLAIMS.UPDATE"},
        [PUSH_BY_KEY] = {"$SYS.REQ.ACCOUNT.", ".CLAIMS.UPDATE"},
        [DELETE] = {"$SYS.REQ.CLAIMS.DELETE"},
        [LIST] = {"$SYS.REQ.CLAIMS.LIST"},
        [LOOKUP] = {"$SYS.REQ.ACCOUNT.", ".CLAIMS.LOOKUP"},
        [PACK] = {"$SYS.REQ.CLAIMS.PACK"},
        [PACKED] = {RESOLVER_INBOX "PACK"},
        [LOOKED_UP] = {RESOLVER_INBOX, ""}};
    const char *const *parts = subjects[step];

    return parts[1] == NULL ? parts[0] : text_of("%s%s%s", parts[0], key, parts[1]);
}

static void send_line(struct fake_route *b, unsigned step, unsigned choice, struct bytes rest)
{
    const char *account = accounts[choice / FORMS % 4];
    const char *key = test_key(account);
    const char *signer =
        choice % FORMS == STRANGE || strcmp(account, "Aforged") == 0 ? "Ostranger" : "O";
    const char *members = text_of("%.*s", BYTES_ARG(rest));

    if (choice % FORMS != RAW && step == DELETE)
        rest = bytes_of_str(
            signed_token(signer, signer, "generic", "'accounts':['%s'%s]", key, members));
    else if (choice % FORMS != RAW)
        rest = bytes_of_str(signed_token_with(signer, account, "account",
                                              text_of("'jti':'%zu','iat':%u", rest.len, choice),
                                              "%s", members));
    if (step == PACKED && choice % FORMS != RAW)
        rest = bytes_of_str(text_of("%s|%.*s", key, BYTES_ARG(rest)));
    if (step == LOGIN)
        join_saying(0,
                    test_json("{'jwt':'%s'}", signed_token(account, "U1", "user",
                                                           UNLIMITED_USER ",'bearer_token':true")));
    else if (step == WAIT)
        pass(1);
    else
        fake_resolver_sends(b, subject_of(step, key), rest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = size == 0 ? bytes_of("", 0) : bytes_of((const char *)data, size);
    struct fake_route *b = fake_resolver_open();

    for (int i = 0; i < 16 && input.len > 0; i++) {
        struct bytes line = bytes_take_until(&input, '\n');

        if (line.len < 2)
            continue;
        fake_route_say(b, "PONG\r\n");
        send_line(b, (uint8_t)line.data[0] % STEPS, (uint8_t)line.data[1], bytes_after(line, 2));
        run_tasks((uint8_t)line.data[0] / STEPS % 8);
        fake_route_heard(b);
        assert(!fake_route_is_cut(b));
    }
    run_tasks(UINT_MAX);
    assert(!is_stored(test_key("Aforged")));
    for (size_t i = 0; i < 4; i++)
        assert(access(text_of("%s/%s.new", resolver_dir, test_key(accounts[i])), F_OK) != 0);
    fake_resolver_close();
    return 0;
}
