/* random_subjects: gives each message of a publisher a random subject, and counts them for the check at the end.
 *
 * The subjects are "bench.0000000" and so on, all of the same length. A publisher sends its block of messages again and
 * again. Before each time, random_subjects_choose() writes new subjects into it.
 *
 * Ownership  Owns its arrays until random_subjects_fini(). The block belongs to the caller.
 * Threads    One for each publisher. */
#ifndef NATTER_CLI_LOAD_RANDOM_SUBJECTS_H
#define NATTER_CLI_LOAD_RANDOM_SUBJECTS_H

#include <stdint.h>

#include "cli/load/frame.h"
#include "lib/base/random.h"

#define RANDOM_SUBJECTS_MAX 9999999

struct random_subjects {
    struct random random;
    uint32_t count;      /* number of subjects */
    uint32_t *chosen;    /* by message of the block: its subject */
    uint64_t *published; /* by subject: messages in all blocks sent before this one */
};

/* Writes the name of subject <index>. <prefix> is one token, such as "bench". */
void random_subjects_name(const char *prefix, uint32_t index, char name[FRAME_SUBJECT_MAX]);

/* <block> contains messages to subject 0. Chooses the subjects of the first one. */
void random_subjects_init(struct random_subjects *subjects, uint32_t count, uint64_t seed,
                          struct frame_block *block);
void random_subjects_fini(struct random_subjects *subjects);

/* Sets all counts to 0, for another run. */
void random_subjects_reset(struct random_subjects *subjects);

/* The whole block was sent. Counts its messages, and chooses new subjects. */
void random_subjects_choose(struct random_subjects *subjects, struct frame_block *block);

/* The first <count> messages of the block were the last ones. Counts them; then <published> is complete. */
void random_subjects_end(struct random_subjects *subjects, uint64_t count);

#endif
