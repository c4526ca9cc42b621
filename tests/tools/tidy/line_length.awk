# line_length.awk: prose in Markdown and comments end at column 120. Run it with LC_ALL=C.
#
# Code is exempt. In Markdown, so are tables, HTML and images. A single long word, such as a URL, may exceed the limit.

function columns(line)
{
    gsub(/[\200-\277]/, "", line) # a character of UTF-8 has one other byte
    return length(line)
}

# Sets is_in_fence and list_indent, so call it for each line.
function is_prose(line,    indent)
{
    if (line ~ /^ *```/)
        is_in_fence = !is_in_fence
    if (is_in_fence || line ~ /^ *(```|\||<[a-z!\/]|!\[|$)/)
        return 0
    match(line, /^ */)
    indent = RLENGTH
    if (indent >= list_indent + 4)
        return 0
    list_indent = match(line, /^ *([-*+]|[0-9]+\.) +/) ? RLENGTH : indent
    return 1
}

function has_comment(line)
{
    gsub(/\\./, "", line)
    if (FILENAME ~ /\.(c|h|js|mjs|css)$/ ? line ~ /^ *(\/\/|\/\*|\* )/ : line ~ /^ *(#+ |\{\{-? ?\/\*)/)
        return 1
    gsub(/"[^"]*"|'[^']*'|`[^`]*`/, "", line)
    return FILENAME ~ /\.(c|h|js|mjs|css)$/ ? line ~ / (\/\/|\/\*) / : line ~ / # |\*\/ ?-?\}\}$/
}

FNR == 1 { is_markdown = FILENAME ~ /\.md$/; is_in_fence = list_indent = 0 }
is_markdown && !is_prose($0) { next }
length($0) <= 120 || columns($0) <= 120 { next }
/^ *([-*#]|\/\/|[0-9]+\.)? *[^ ]+$/ { next }
is_markdown || has_comment($0) {
    printf "%s:%d: [line-length] wrap the %s at 120 columns\n", FILENAME, FNR, is_markdown ? "text" : "comment"
}
