/* settings_main: starts a program from its arguments, and opens its log.
 *
 *     int main(int argc, char **argv)
 *     {
 *         return settings_main(node_program(), argc, argv, run_node);
 *     }
 *
 * Threads   the main thread. */
#ifndef NATTER_LIB_SETTINGS_SETTINGS_MAIN_H
#define NATTER_LIB_SETTINGS_SETTINGS_MAIN_H

#include "lib/base/process_settings.h"
#include "lib/settings/settings.h"

/* Prepares the process, reads the settings and calls <run>, which frees them. Does not call <run> if the arguments ask
 * for something else, such as --help or --signal. Returns the exit status.
 *
 * Preparing means: open missing standard descriptors, seed the hash function, ignore SIGPIPE and SIGXFSZ, and raise the
 * limit of open files to the maximum that the system allows. Signals wait for the signal_watch_begin() of <run>. */
int settings_main(const struct settings_program *program, int argc, char **argv,
                  int (*run)(struct settings *settings));

/* For <run>: keeps the memory out of core dumps, unless <core_memory> is set, opens the log and starts its writer.
 * Returns as open_log(). Until the program calls log_show_errors(false), errors are on standard error, too. */
bool start_log(const struct process_settings *settings);

/* Opens the log, or applies new settings to it. If the file cannot be opened, logs that, changes nothing and returns
 * false. */
bool open_log(const struct process_settings *settings);

/* Opens the log file again, after logrotate has renamed it. Logs the result. */
void reopen_log(const struct process_settings *settings);

#endif
