#include "cli/commands/local/ask.h"

#include <signal.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

void ask_read_line(char *out, size_t size)
{
    size_t len = 0;
    char letter;

    while (read(STDIN_FILENO, &letter, 1) == 1 && letter != '\n') {
        if (len + 1 < size)
            out[len++] = letter;
    }
    out[len] = '\0';
}

bool ask_yes(const char *question)
{
    char answer[16];

    if (!isatty(STDIN_FILENO))
        return false;
    fprintf(stderr, "%s [y/N] ", question);
    ask_read_line(answer, sizeof answer);
    return *answer == 'y' || *answer == 'Y';
}

static struct termios shown; /* the terminal before ask_secret() */

/* Restores the terminal, and lets the signal end the process. */
static void on_interrupt(int number)
{
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown);
    raise(number);
}

bool ask_secret(const char *question, char out[ASK_SECRET_SIZE])
{
    const struct sigaction restoring = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND};
    struct sigaction before;
    struct termios hidden;

    if (tcgetattr(STDIN_FILENO, &shown) != 0)
        return false;
    hidden = shown;
    hidden.c_lflag &= ~(tcflag_t)ECHO;
    sigaction(SIGINT, &restoring, &before);
    /* Before the question, so that nothing typed is shown or lost. */
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
    fprintf(stderr, "%s: ", question);
    ask_read_line(out, ASK_SECRET_SIZE);
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown);
    sigaction(SIGINT, &before, NULL);
    fputc('\n', stderr);
    return true;
}
