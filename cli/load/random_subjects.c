#include "cli/load/random_subjects.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/load/fail.h"

#define DIGITS 7

void random_subjects_name(const char *prefix, uint32_t index, char name[FRAME_SUBJECT_MAX])
{
    snprintf(name, FRAME_SUBJECT_MAX, "%s.%0*u", prefix, DIGITS, index);
}

static void put_digits(char *at, uint32_t number)
{
    for (int i = DIGITS; i-- > 0; number /= 10)
        at[i] = (char)('0' + number % 10);
}

static uint64_t messages_in(const struct frame_block *block)
{
    return block->len / block->frame_len;
}

static void write_subjects(struct random_subjects *subjects, struct frame_block *block)
{
    char *digits = (char *)memchr(block->data, '.', block->frame_len) + 1;

    for (uint64_t i = 0; i < messages_in(block); i++) {
        subjects->chosen[i] = random_below(&subjects->random, subjects->count);
        put_digits(digits + i * block->frame_len, subjects->chosen[i]);
    }
}

void random_subjects_init(struct random_subjects *subjects, uint32_t count, uint64_t seed,
                          struct frame_block *block)
{
    *subjects = (struct random_subjects){.count = count};
    random_init(&subjects->random, seed);
    subjects->chosen = must_alloc(messages_in(block), sizeof *subjects->chosen);
    subjects->published = must_alloc(count, sizeof *subjects->published);
    write_subjects(subjects, block);
}

void random_subjects_fini(struct random_subjects *subjects)
{
    free(subjects->chosen);
    free(subjects->published);
    *subjects = (struct random_subjects){0};
}

void random_subjects_reset(struct random_subjects *subjects)
{
    memset(subjects->published, 0, subjects->count * sizeof *subjects->published);
}

void random_subjects_choose(struct random_subjects *subjects, struct frame_block *block)
{
    random_subjects_end(subjects, messages_in(block));
    write_subjects(subjects, block);
}

void random_subjects_end(struct random_subjects *subjects, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++)
        subjects->published[subjects->chosen[i]]++;
}
