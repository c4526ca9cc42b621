#include "cli/base/interrupt.h"

#include <signal.h>

static volatile sig_atomic_t signal_seen;

static void on_signal(int number)
{
    signal_seen = number;
}

/* SA_RESETHAND restores the default action, so a second signal ends the process. */
void interrupt_catch(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND | SA_RESTART};

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

bool interrupt_received(void)
{
    return signal_seen != 0;
}

enum command_status interrupt_status(void)
{
    return signal_seen == SIGINT ? COMMAND_INTERRUPTED : COMMAND_TERMINATED;
}
