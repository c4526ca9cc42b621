#include "cli/commands/local/ask.h"

#include "cli/base/report.h"
#include "lib/base/text_file.h"

#include <signal.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

bool ask_read_line(char *out, size_t size)
{
    struct bytes line = bytes_of(out, 0);

    while (line.len < size && read(STDIN_FILENO, out + line.len, 1) == 1 && out[line.len] != '\n')
        line.len++;
    if (line.len == size || memchr(out, '\0', line.len) != NULL) {
        if (line.len == size)
            report_error("the line of input is too long; the limit is %zu bytes", size - 1);
        else
            report_error("the input is not UTF-8 text (it contains a NUL byte)");
        tcflush(STDIN_FILENO, TCIFLUSH); /* or the shell would run the rest */
        explicit_bzero(out, size);
        return false;
    }
    bytes_skip(&line, TEXT_FILE_BOM);
    line = text_take_line(&line);
    memmove(out, line.data, line.len);
    out[line.len] = '\0';
    return true;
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
