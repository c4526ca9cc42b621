/* process_settings: the options that every server has for its log and its files.
 *
 *     struct options { ... struct process_settings process; ... };
 *
 * Plain data, part of a program's options. lib/settings/shared_options.h has the rows, settings_main.h opens the log,
 * and lib/process/files.h writes the files. */
#ifndef NATTER_LIB_BASE_PROCESS_SETTINGS_H
#define NATTER_LIB_BASE_PROCESS_SETTINGS_H

#include <stdbool.h>
#include <stdint.h>

/* A file whose path is NULL or empty is not written. */
struct process_files {
    const char *pid_file;
    const char *ports_dir; /* the directory of the ports file */
};

enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

struct process_settings {
    bool debug;
    bool trace;
    bool logtime;
    bool logtime_utc;
    char *log_file;     /* empty: standard error */
    int64_t log_format; /* enum log_format */
    bool core_memory;   /* core dumps include the memory, with passwords and keys */
    bool reload_on_change;
    struct process_files files;
};

#endif
