# mutate.awk: applies the deliberate bugs of mutations.txt. Run it in the root of the sources.
#
#   awk -f mutate.awk mutations.txt                              checks that each replacement still fits
#   awk -f mutate.awk -v source=FILE -v copy=COPY mutations.txt  writes a copy of FILE with its bugs
#
# Exit status 1: an entry must be updated. The output says which.

function complain(problem)
{
    printf "%s:%d: update the bug \"%s\": %s\n", FILENAME, FNR, bug, problem >"/dev/stderr"
    has_failed = 1
}

# Returns "" if the file cannot be read.
function read_file(path,    line, text)
{
    while ((getline line <path) > 0)
        text = text line "\n"
    close(path)
    return text
}

# A regular expression that matches <text> with any white space.
function pattern_of(text,    i, c, pattern)
{
    gsub(/[ \t]/, "", text)
    for (i = 1; i <= length(text); i++) {
        c = substr(text, i, 1)
        pattern = pattern (i > 1 ? "[ \t\n]*" : "") (index("\\^]", c) ? "\\" c : "[" c "]")
    }
    return pattern
}

function count_matches(text, pattern,    count)
{
    for (count = 0; match(text, pattern); count++)
        text = substr(text, RSTART + 1)
    return count
}

# The replacement has as many lines as the old text, so that assertions name the lines of the original.
function replace(text, pattern, new,    at, line_ends)
{
    gsub(/BUG/, "mutation_is_on(\"" bug "\")", new)
    if ((at = index(new, "OLD")) > 0)
        new = substr(new, 1, at - 1) old substr(new, at + 3)
    match(text, pattern)
    line_ends = substr(text, RSTART, RLENGTH)
    gsub(/[^\n]/, "", line_ends)
    return substr(text, 1, RSTART - 1) new line_ends substr(text, RSTART + RLENGTH)
}

/^(#|$)/ { next }
{ value = $0; sub(/^[^ ]* */, "", value) }
$1 == "bug" { bug = value; file = old = ""; next }
$1 == "file" { file = value; next }
$1 == "old" { old = value; next }
$1 != "new" || file == "" || old == "" { complain("expected the lines bug, file, old and new, in this order"); next }
source != "" && file != source { next }
{
    if (!(file in texts))
        texts[file] = read_file(file)
    if (texts[file] == "")
        complain("there is no " file)
    else if ((count = count_matches(texts[file], pattern_of(old))) != 1)
        complain(file " must contain \"" old "\" once, but contains it " count " times")
    else
        texts[file] = replace(texts[file], pattern_of(old), value)
    old = ""
}

END {
    if (!has_failed && copy != "")
        printf "#include \"tests/sim/mutation.h\"\n#line 1 \"%s\"\n%s", source, texts[source] >copy
    exit has_failed
}
