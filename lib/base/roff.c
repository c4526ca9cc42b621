#include "lib/base/roff.h"

void roff_put(FILE *page, struct bytes text)
{
    /* Characters that roff changes or interprets, and what shows them. */
    static const char *const escapes[256] = {['\\'] = "\\e",  ['-'] = "\\-",   ['\''] = "\\(aq",
                                             ['`'] = "\\(ga", ['^'] = "\\(ha", ['~'] = "\\(ti"};

    /* A line that begins with a dot is a request. */
    if (text.len > 0 && *text.data == '.')
        fputs("\\&", page);
    for (size_t i = 0; i < text.len; i++) {
        const char *escaped = escapes[(unsigned char)text.data[i]];

        if (escaped != NULL)
            fputs(escaped, page);
        else
            putc(text.data[i], page);
    }
}

void roff_put_str(FILE *page, const char *text)
{
    roff_put(page, bytes_of_str(text));
}

void roff_begin(FILE *page, const char *name, int section, const char *version, const char *summary)
{
    fputs(".TH ", page);
    for (const char *letter = name; *letter != '\0'; letter++)
        putc(*letter >= 'a' && *letter <= 'z' ? *letter - 'a' + 'A' : *letter, page);
    fprintf(page, " %d \"\" \"natter %s\" \"natter\"\n.SH NAME\n", section, version);
    roff_put_str(page, name);
    fputs(" \\- ", page);
    roff_put_str(page, summary);
    putc('\n', page);
}
