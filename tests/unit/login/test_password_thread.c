/* Passwords checked on a thread. All hashes are of "sesame", with the lowest cost. */
#include "lib/login/password_thread.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <semaphore.h>

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"
#define OTHER_HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NO8UlrYcW05FiuCj/SxsFO/ZtiN9.mNzy"

static struct password_thread thread;
static sem_t done;      /* counts results */
static sem_t may_go_on; /* holds the thread in done() */
static _Atomic bool is_holding;

static void on_done(struct password_check *check)
{
    bool is_held = is_holding && check->result != PASSWORD_REFUSED;

    sem_post(&done);
    if (is_held)
        sem_wait(&may_go_on);
}

static void begin(void)
{
    sem_init(&done, 0, 0);
    sem_init(&may_go_on, 0, 0);
}

TestSuite(password_thread, .init = begin, .timeout = 300);

/* Counts the slow checks. */
bool __real_password_fits_hash(const char *hash, const char *given);
bool __wrap_password_fits_hash(const char *hash, const char *given);
static _Atomic int checked;

bool __wrap_password_fits_hash(const char *hash, const char *given)
{
    checked++;
    return __real_password_fits_hash(hash, given);
}

static struct password_check check_of(const char *given)
{
    return (struct password_check){.hash = HASH, .given = given, .done = on_done};
}

static void await(int results)
{
    for (int i = 0; i < results; i++)
        sem_wait(&done);
}

static void stop(void)
{
    password_thread_stop(&thread);
    while (password_thread_take(&thread) != NULL)
        ;
    password_thread_fini(&thread);
}

Test(password_thread, reports_right_and_wrong_passwords)
{
    struct password_check right = check_of("sesame");
    struct password_check wrong = check_of("sesamf");

    password_thread_init(&thread, 10, 1);
    cr_assert(password_thread_add(&thread, &wrong, 1));
    cr_assert(password_thread_add(&thread, &right, 1));
    await(2);
    cr_expect_eq(right.result, PASSWORD_RIGHT);
    cr_expect_eq(wrong.result, PASSWORD_WRONG);
    stop();
}

/* The first check is held in done(), so that the others wait. */
static void hold_thread(struct password_check *first)
{
    is_holding = true;
    cr_assert(password_thread_add(&thread, first, 99));
    await(1);
    is_holding = false;
}

Test(password_thread, many_clients_with_one_password_cost_one_check)
{
    struct password_check first = check_of("busy");
    struct password_check crowd[200];
    struct password_check late = check_of("sesame");

    password_thread_init(&thread, 1000, 0);
    hold_thread(&first);
    for (unsigned i = 0; i < 200; i++) {
        crowd[i] = check_of("sesame");
        cr_assert(password_thread_add(&thread, &crowd[i], i / 10));
    }
    sem_post(&may_go_on);
    await(200);
    for (int i = 0; i < 200; i++)
        cr_expect_eq(crowd[i].result, PASSWORD_RIGHT);
    cr_expect_eq(checked, 2, "the busy one and one of the crowd");
    cr_assert(password_thread_add(&thread, &late, 1));
    await(1);
    cr_expect_eq(late.result, PASSWORD_RIGHT);
    cr_expect_eq(checked, 2, "the password is known");
    stop();
}

Test(password_thread, wrong_password_is_not_remembered)
{
    struct password_check right = check_of("sesame");
    struct password_check wrong[3] = {check_of("sesamf"), check_of("sesamf"), check_of("sesam")};

    password_thread_init(&thread, 10, 0);
    cr_assert(password_thread_add(&thread, &right, 1));
    await(1);
    for (int i = 0; i < 3; i++) {
        cr_assert(password_thread_add(&thread, &wrong[i], 1));
        await(1);
        cr_expect_eq(wrong[i].result, PASSWORD_WRONG);
    }
    cr_expect_eq(checked, 4);
    stop();
}

Test(password_thread, known_password_needs_a_check_for_another_hash_or_after_forget)
{
    struct password_check checks[3] = {check_of("sesame"), check_of("sesame"), check_of("sesame")};

    checks[1].hash = OTHER_HASH;
    password_thread_init(&thread, 10, 0);
    for (int i = 0; i < 3; i++) {
        if (i == 2)
            password_thread_forget(&thread);
        cr_assert(password_thread_add(&thread, &checks[i], 1));
        await(1);
        cr_expect_eq(checked, i + 1);
    }
    cr_expect_eq(checks[1].result, PASSWORD_WRONG);
    cr_expect_eq(checks[2].result, PASSWORD_RIGHT);
    stop();
}

Test(password_thread, refused_passwords_of_one_network_and_user_cost_nothing)
{
    struct password_check first = check_of("busy");
    struct password_check wrong[3] = {check_of("a"), check_of("b"), check_of("c")};
    struct password_check other_user = check_of("sesame");
    struct password_check other_network = check_of("d");

    other_user.hash = OTHER_HASH;
    password_thread_init(&thread, 10, 0);
    hold_thread(&first);
    for (int i = 0; i < 3; i++)
        cr_assert(password_thread_add(&thread, &wrong[i], 1));
    cr_assert(password_thread_add(&thread, &other_user, 1));
    cr_assert(password_thread_add(&thread, &other_network, 2));
    password_thread_refuse(&thread, 1, HASH);
    await(3);
    for (int i = 0; i < 3; i++)
        cr_expect_eq(wrong[i].result, PASSWORD_REFUSED);
    sem_post(&may_go_on);
    await(2);
    cr_expect_eq(checked, 3);
    stop();
}

static const char *finished[4]; /* the passwords, in the order of their results */
static int finished_count;

static void note_order(struct password_check *check)
{
    finished[finished_count++] = check->given;
    sem_post(&done);
}

/* Three logins of one unknown name wait. All unknown names have the same hash. */
Test(password_thread, name_has_its_own_turn_whether_or_not_its_user_exists)
{
    static const char *const hashes[] = {OTHER_HASH, HASH};

    for (int h = 0; h < 2; h++) {
        struct password_check first = check_of("busy");
        struct password_check checks[4] = {check_of("a"), check_of("b"), check_of("c"),
                                           check_of("last")};

        password_thread_init(&thread, 10, 0);
        hold_thread(&first);
        finished_count = 0;
        checks[3].hash = hashes[h];
        for (int i = 0; i < 4; i++) {
            checks[i].name = i < 3 ? "nobody" : "ali";
            checks[i].done = note_order;
            cr_assert(password_thread_add(&thread, &checks[i], 1));
        }
        sem_post(&may_go_on);
        await(4);
        cr_expect_str_eq(finished[1], "last", "with hash %d", h);
        stop();
    }
}

Test(password_thread, cancelled_check_costs_nothing)
{
    struct password_check first = check_of("busy");
    struct password_check gone = check_of("gone");
    struct password_check next = check_of("sesame");

    password_thread_init(&thread, 10, 0);
    hold_thread(&first);
    cr_assert(password_thread_add(&thread, &gone, 1));
    cr_assert(password_thread_add(&thread, &next, 1));
    cr_expect(password_thread_cancel(&thread, &gone));
    cr_expect_not(password_thread_cancel(&thread, &gone));
    cr_expect_not(password_thread_cancel(&thread, &first), "it has been checked");
    sem_post(&may_go_on);
    await(1);
    cr_expect_eq(next.result, PASSWORD_RIGHT);
    cr_expect_eq(checked, 2);
    stop();
}

Test(password_thread, refuses_the_network_with_the_most_waiting)
{
    struct password_check first = check_of("busy");
    struct password_check many[3] = {check_of("a"), check_of("b"), check_of("c")};
    struct password_check other = check_of("sesame");

    password_thread_init(&thread, 3, 0);
    hold_thread(&first);
    for (int i = 0; i < 3; i++)
        cr_assert(password_thread_add(&thread, &many[i], 1));
    cr_assert(password_thread_add(&thread, &other, 2));
    await(1);
    cr_expect_eq(many[2].result, PASSWORD_REFUSED);
    sem_post(&may_go_on);
    await(3);
    cr_expect_eq(other.result, PASSWORD_RIGHT);
    stop();
}

Test(password_thread, rests_after_a_wrong_password)
{
    struct password_check wrong = check_of("sesamf");
    struct password_check next = check_of("sesame");
    uint64_t begun_ns = clock_now_ns();

    password_thread_init(&thread, 3, 200); /* times the check, which takes about a millisecond */
    cr_assert(password_thread_add(&thread, &wrong, 1));
    cr_assert(password_thread_add(&thread, &next, 1));
    await(2);
    cr_expect_gt(clock_now_ns() - begun_ns, CLOCK_NS_PER_SEC / 20);
    stop();
}

Test(password_thread, stops_during_a_rest_and_returns_waiting_checks)
{
    struct password_check right = check_of("sesame");
    struct password_check wrong = check_of("sesamf");
    struct password_check waiting = check_of("other");

    password_thread_init(&thread, 3, UINT32_MAX); /* rests for ever after a wrong password */
    cr_assert(password_thread_add(&thread, &right, 1));
    cr_assert(password_thread_add(&thread, &wrong, 1));
    await(2);
    cr_assert(password_thread_add(&thread, &waiting, 1));
    password_thread_stop(&thread);
    cr_expect_eq(password_thread_take(&thread), &waiting);
    cr_expect_null(password_thread_take(&thread));
    cr_expect_not(password_thread_add(&thread, &waiting, 1));
    password_thread_fini(&thread);
}
