# Rules for the references between object files. The input has the lines "layer DIRECTORY LOWER-DIRECTORY" of rules.awk,
# and then those of nm: "OBJECT: SYMBOL TYPE ...". Prints "file: [rule] what is wrong".

BEGIN {
    cycle_files_max = 20
    registry = "node/modules.c" # every layer may call the modules through it
}

function error(file, rule, text)
{
    printf "%s: [%s] %s\n", file, rule, text
    errors++
}

function folder_of(path)
{
    sub(/\/[^\/]*$/, "", path)
    return path
}

# The order is that of includes, so it allows no cycle across directories. In addition, modules call the whole broker
# through the headers of its API.
function may_refer(from, to)
{
    return from == to || (from, to) in is_above ||
           (from ~ /^node\/(protocols|features)\// && ("node/broker/api_impl", to) in is_above)
}

# Notes the files of its directory that <start> refers to, also indirectly.
function visit(start, file,    i)
{
    for (i = 1; i <= edge_count[file]; i++) {
        if (!((start, edges[file, i]) in reaches)) {
            reaches[start, edges[file, i]] = 1
            visit(start, edges[file, i])
        }
    }
}

function check_cycle(file,    other, count, names)
{
    for (other in files) {
        if ((file, other) in reaches && (other, file) in reaches) {
            is_checked[other] = 1
            names = names " " substr(other, length(folder_of(other)) + 2)
            count++
        }
    }
    if (count > cycle_files_max)
        error(folder_of(file), "link-cycle", count " files refer to each other:" names)
    if (count > largest_cycle)
        largest_cycle = count
}

$1 == "layer" {
    is_above[$2, $3] = 1
    next
}

{
    file = $1
    sub(/.*\/CMakeFiles\/[^\/]*\//, "node/", file)
    sub(/\.o:$/, "", file)
    file_count += !(file in files)
    files[file] = 1
    if ($3 == "U") {
        user[++use_count] = file
        used[use_count] = $2
    } else if ($3 ~ /^[BDRT]$/) { # sanitizers add weak and common symbols to many objects
        definer[$2] = file
    }
}

END {
    for (i = 1; i <= use_count; i++) {
        from = user[i]
        to = definer[used[i]]
        if (to == "" || from == registry || to == registry)
            continue
        if (!may_refer(folder_of(from), folder_of(to)))
            error(from, "link-direction", "it uses " used[i] " of " to ", which is not in a lower layer")
        else if (folder_of(from) == folder_of(to))
            edges[from, ++edge_count[from]] = to
    }
    for (file in files)
        visit(file, file)
    for (file in files) {
        if (!(file in is_checked))
            check_cycle(file)
    }
    printf "links: %d objects, at most %d in a cycle, %d violations\n", file_count, largest_cycle, errors
    exit errors > 0
}
