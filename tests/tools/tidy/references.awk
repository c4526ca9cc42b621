# references.awk: references to documents lead to files and headings that exist. Run it with LC_ALL=C in the root.
#
#   awk -f references.awk FILE...
#
# In Markdown, a reference is a link or an image outside code, relative to its document. In other files, it is
#
# - a path that begins with "docs/" and ends with ".md", with or without an anchor. It starts at the root, whatever
#   precedes it;
# - or a Markdown link in a C string. These are help texts, from which pages in docs/reference are generated.

function directory_of(path)
{
    return sub(/\/[^\/]*$/, "", path) ? path : "."
}

function exists(path)
{
    if (!(path in existing))
        existing[path] = system("test -e '" path "'") == 0
    return existing[path]
}

# GitHub's rule: take the text as it is displayed, in lower case. Keep letters, digits, "-" and "_", and turn each
# blank into "-". Of the characters outside ASCII, this function removes only those from U+2000 to U+2FFF, which are
# punctuation and symbols, and changes the case of none.
function anchor_of(heading)
{
    sub(/^#+ +/, "", heading)
    sub(/( +#+)? *$/, "", heading)
    gsub(/\]\([^)]*\)/, "", heading)
    gsub(/\342[\200-\277][\200-\277]/, "", heading)
    heading = tolower(heading)
    gsub(/[^a-z0-9 _\200-\377-]/, "", heading)
    gsub(/ /, "-", heading)
    return heading
}

function read_anchors(page,    line, is_code, base, anchor, repeats)
{
    has_anchors[page] = 1
    while ((getline line <page) > 0) {
        if (line ~ /^ *```/)
            is_code = !is_code
        if (is_code || line !~ /^#+ /)
            continue
        anchor = base = anchor_of(line)
        for (repeats = 1; (page, anchor) in anchors; repeats++)
            anchor = base "-" repeats
        anchors[page, anchor] = 1
    }
    close(page)
}

function report(problem)
{
    printf "%s:%d: %s\n", FILENAME, FNR, problem
}

function check(target, directory,    parts, path)
{
    if (target ~ /^[a-z]+:/)
        return
    split(target, parts, "#")
    path = parts[1] == "" ? "./" FILENAME : directory "/" parts[1]
    if (path ~ /'/ || !exists(path)) {
        report("[link] there is no " parts[1])
    } else if (parts[2] != "" && path ~ /\.md$/) {
        if (!(path in has_anchors))
            read_anchors(path)
        if (!((path, parts[2]) in anchors))
            report("[anchor] no heading matches " target)
    }
}

# Checks each match of <pattern> in <text>, without the part that matches <prefix>.
function check_all(text, pattern, prefix, directory,    target)
{
    while (match(text, pattern)) {
        target = substr(text, RSTART, RLENGTH)
        text = substr(text, RSTART + RLENGTH)
        sub(prefix, "", target)
        check(target, directory)
    }
}

FNR == 1 { is_markdown = FILENAME ~ /\.md$/; is_in_fence = 0 }

is_markdown {
    if ($0 ~ /^ *```/)
        is_in_fence = !is_in_fence
    if (!is_in_fence && /\]\(|src/) {
        gsub(/`[^`]*`/, "")
        check_all($0, "\\]\\([^) ]+", "^..", directory_of(FILENAME))
        check_all($0, " src(set)?=\"[^\" ]+", "^[^\"]*\"", directory_of(FILENAME))
    }
    next
}

/\.md/ {
    check_all($0, "docs/[A-Za-z0-9_/-]+\\.md(#[A-Za-z0-9_-]+)?", "^", ".")
    if (FILENAME ~ /\.c$/)
        check_all($0, "[]\"]\\([A-Za-z0-9_./-]+\\.md(#[A-Za-z0-9_-]+)?", "^..", "docs/reference")
}
