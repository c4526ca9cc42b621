/* talk_script: reads a scripted conversation, a .talk file.
 *
 * tests/integration/protocol/README.md describes the language. A script is a list of steps, one for each line.
 *
 * Ownership  The script owns its steps and texts. */
#ifndef NATTER_TESTS_INTEGRATION_PROTOCOL_TALK_SCRIPT_H
#define NATTER_TESTS_INTEGRATION_PROTOCOL_TALK_SCRIPT_H

#include "tests/integration/protocol/talk_pattern.h"

#include <stdbool.h>

enum { CLIENTS_MAX = 16, CLIENT_NAME_MAX = 31 };

enum step_kind {
    STEP_CONNECTS,       /* A connects                      */
    STEP_SENDS,          /* A> PUB foo 0                    */
    STEP_RECEIVES,       /* A< MSG foo 1 0       or A|B<    */
    STEP_RECEIVES_MIXED, /* A<~ MSG foo 1 0                 */
    STEP_RECEIVES_INFO,  /* A< INFO {"proto":1}             */
    STEP_NOTHING_MORE,   /* A nothing more                  */
    STEP_NOTHING_FROM,   /* A hears nothing more from B     */
    STEP_CLOSED,         /* A closed                        */
    STEP_CUT_OFF,        /* A cut off                       */
    STEP_AGE,            /* A is 1900..3500 ms old          */
    STEP_STANDS_STILL,   /* A stands still for 1000 ms      */
    STEP_LEAVES,         /* A leaves                        */
    STEP_REFUSED,        /* A refused                       */
    STEP_NODE_SIGNAL,    /* node gets SIGUSR2               */
    STEP_NODE_RELOADS,   /* node reloads max_payload: 10    */
    STEP_NODE_EXITS      /* node exits 0                    */
};

enum listener { ANY_NODE, REFERENCE_ONLY, NATTER_ONLY };

struct step {
    enum step_kind kind;
    enum listener only; /* run this step only with this program */
    int line;           /* line number, from 1 */
    int client;         /* index into the names */
    int other;          /* a second client, or -1 */
    long times;         /* how often it is sent */
    long low, high;     /* milliseconds; or a signal or an exit status in <low> */
    struct pattern pattern;
    char *text; /* the JSON of an INFO, or a configuration */
};

struct script {
    char *config; /* text of the configuration file; NULL: none */
    char names[CLIENTS_MAX][CLIENT_NAME_MAX + 1];
    int name_count;
    struct step *steps;
    size_t step_count;
};

/* Reads <path>. False: the script has an error, and it was printed. */
bool script_read(struct script *script, const char *path);
void script_fini(struct script *script);

#endif
