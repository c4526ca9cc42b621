# Rules that can be checked in a single C file. tests/tools/tidy/run calls this in the root directory with the files'
# paths. Prints "file:line: [rule] what is wrong".

function error(line, rule, text)
{
    printf "%s:%d: [%s] %s\n", file, line, rule, text
}

function warn(line, rule, text)
{
    printf "%s:%d: warning: [%s] %s\n", file, line, rule, text
}

# --- the current file

function folder_of(path)
{
    if (!sub(/\/[^\/]*$/, "", path))
        return "."
    return path
}

function begin_file()
{
    file = FILENAME
    folder = folder_of(file)
    if (match(folder, /^node\/(protocols|features)\/[a-z_]+/) && !(folder in layers))
        layer(folder, for_modules)
    stem = file
    sub(/.*\//, "", stem)
    sub(/\.[ch]$/, "", stem)
    is_header = file ~ /\.h$/
    is_test = folder ~ /^tests(\/|$)/
    is_pure = folder ~ /^(lib\/nats|node\/config|node\/auth|node\/broker|lookupd\/(registry|http))(\/|$)/
    is_pure = is_pure || file ~ /^lookupd\/(discovery\/directory\/(directory|instance|reports)|[a-z]+\/api)/
    in_comment = 0
    in_log_call = 0
    print_call = ""
    function_began = 0
    guard = ""
}

# --- code without comments, and with empty strings

function code_of(line,    code)
{
    code = ""
    while (line != "") {
        if (in_comment) {
            if (!match(line, /\*\//))
                return code
            line = substr(line, RSTART + 2)
            in_comment = 0
        } else if (!match(line, /"|'|\/\*|\/\//)) {
            return code line
        } else {
            code = code substr(line, 1, RSTART - 1)
            line = substr(line, RSTART)
            if (line ~ /^\/\//)
                return code
            if (line ~ /^\/\*/) {
                in_comment = 1
                line = substr(line, 3)
            } else if (match(line, /^"([^"\\]|\\.)*"/) || match(line, /^'([^'\\]|\\.)*'/)) {
                code = code "\"\""
                line = substr(line, RLENGTH + 1)
            } else {
                return code # strings do not continue on the next line
            }
        }
    }
    return code
}

# Whether <code> calls one of <names>, an alternation.
function calls(code, names)
{
    return match(code, "(^|[^A-Za-z0-9_.>])(" names ")[ ]*\\(")
}

# --- the rules

# Declares a directory and the lower directories that it may include. These must be declared before, so there are no
# circles.
function layer(name, lower,    i, n, names)
{
    n = split(lower, names, " ")
    for (i = 1; i <= n; i++) {
        if (!(names[i] in layers)) {
            printf "tests/tools/tidy/rules.awk:1: [layers] %s names %s, which is not above it\n", name, names[i]
            continue
        }
        may_include[name, names[i]] = 1
    }
    layers[name] = 1
    may_include[name, name] = 1
    return lower " " name
}

BEGIN {
    base = layer("lib/base", "")
    login = layer("lib/login", base)
    nats = layer("lib/json", base)
    layer("lib/jwt", nats)
    nats = layer("lib/nats", nats)
    net = layer("lib/net", base)
    net = layer("lib/net/tls", net)
    net = layer("lib/net/channel", net)
    net = layer("lib/net/http", net)
    layer("lib/websocket", nats " " net)
    settings = layer("lib/process", net " lib/json")
    settings = layer("lib/settings", settings)

    broker = layer("node/config", nats " lib/jwt lib/login")
    broker = layer("node/auth", broker)
    broker = layer("node/config/read", broker)
    broker = layer("node/broker/api", broker)
    for_modules = broker " " settings " lib/websocket"
    operator = layer("node/features/operator/claims", for_modules)
    operator = layer("node/features/operator/resolver", operator)
    layer("node/features/operator", operator)
    broker = layer("node/broker/output", broker)
    broker = layer("node/broker/account", broker)
    broker = layer("node/broker/shard", broker)
    broker = layer("node/broker/login", broker)
    broker = layer("node/broker/client", broker)
    broker = layer("node/broker/link", broker)
    broker = layer("node/broker/cluster", broker)
    broker = layer("node/broker/leafnode", broker)
    broker = layer("node/broker/delivery", broker)
    broker = layer("node/broker/session", broker)
    broker = layer("node/broker/api_impl", broker)
    node = layer("node/monitor", broker " " settings)
    node = layer("node/monitor/system_account", node)
    node = layer("node/runtime/settings", node)
    node = layer("node/runtime/system", node)
    node = layer("node/runtime/loop", node " lib/websocket")
    node = layer("node/runtime", node)
    layer("node", node)

    registry = layer("lookupd/registry/catalog", nats)
    registry = layer("lookupd/registry/members", registry)
    registry = layer("lookupd/registry/choice", registry)
    api = layer("lookupd/http", registry " " net) # lib/net: HTTP requests as plain data
    discovery = layer("lookupd/discovery/directory", registry " " net)
    discovery = layer("lookupd/discovery/dns", discovery) " " layer("lookupd/discovery/api", discovery " " api)
    console = layer("lookupd/console/api", api)
    console = layer("lookupd/console/access", console " lib/login")
    console = console " " layer("lookupd/console/relay", registry " " net) " " layer("lookupd/console/ui", net)
    server = layer("lookupd/server", discovery " " console " " settings)
    layer("lookupd", server)

    layer("deploy/bundle", base)

    load = layer("cli/load", nats)
    cli = layer("cli/base", nats)
    cli = layer("cli/print", cli)
    cli = layer("cli/client", cli " lib/jwt")
    cli = layer("cli/query", cli)
    layer("cli/commands/messages", cli)
    layer("cli/commands/forward", cli)
    layer("cli/commands/services", layer("cli/commands/services/kubernetes", cli))
    layer("cli/commands/bench", cli " cli/load")
    layer("cli/commands/cluster", cli)
    layer("cli/commands/servers", cli)
    cli = layer("cli/commands/local", cli " lib/login")
    layer("cli", cli)

    if (print_layers) { # for links.awk
        for (pair in may_include) {
            split(pair, folders, SUBSEP)
            print "layer", folders[1], folders[2]
        }
        exit
    }
}

# The runtime reads the configuration. The broker may only use the resulting data.
function is_plain_data(from, target)
{
    return from ~ /^node\/(config|auth|broker)(\/|$)/ && target ~ /^lib\/(settings\/seeds|net\/(tls|http)\/settings)\.h$/
}

function check_own_include(line,    target)
{
    target = line
    sub(/^[^"]*"/, "", target)
    sub(/".*/, "", target)
    if (target !~ /^(lib|node|cli|lookupd|tests)\//)
        error(FNR, "include-from-root", "\"" target "\": write the path from the root, such as \"lib/base/bytes.h\"")
    else if (!is_test && !((folder, folder_of(target)) in may_include) && !is_plain_data(folder, target))
        error(FNR, "include-direction", folder " may not include " folder_of(target))
}

function check_system_include(line,    target)
{
    target = line
    sub(/^[^<]*</, "", target)
    sub(/>.*/, "", target)
    # One directory reads addresses as text.
    if (is_pure && !(folder == "lookupd/discovery/directory" && target == "arpa/inet.h") &&
        target ~ /^(sys\/(socket|epoll|select|eventfd|time|timerfd)\.h|netdb\.h|netinet\/.*|arpa\/.*|poll\.h|pthread\.h|threads\.h|ev\.h|unistd\.h|signal\.h|fcntl\.h)$/)
        error(FNR, "pure-core", "<" target ">: " folder " does no I/O; this belongs in a runtime or server folder")
}

function check_calls(code)
{
    if (calls(code, "strcpy|strcat|stpcpy|sprintf|vsprintf|strtok|atoi|atol|atoll|atof|gets"))
        error(FNR, "unsafe-call", "do not use strcpy, strcat, sprintf, strtok, atoi and similar functions")
    if (!is_test && calls(code, "ev_now|ev_time"))
        error(FNR, "wall-clock", "this clock can jump: measure with clock_now_ns()")
    if (is_pure && calls(code, "time|clock|clock_gettime|gettimeofday|clock_now_ns|clock_wall_ns"))
        error(FNR, "pure-core", "pass the time to " folder " as an argument")
    # Tests that poll a condition use nanosleep() in between.
    if (is_test && calls(code, "sleep|usleep"))
        error(FNR, "test-sleeps", "wait for a condition, not for a time")
    # signal_watch.c has the handler of the signals that end a server at once.
    if (folder ~ /^(lib|node|lookupd)\// && FILENAME != "lib/process/signal_watch.c" && calls(code, "exit|_exit|quick_exit"))
        error(FNR, "library-exits", "only a main.c may end the program")
}

# log_line.c supports only some conversions, and each line has some fields already. <line> includes its strings.
function check_log_format(line, code)
{
    if (calls(code, "log_event|log_ratelimited|log_line_add|log_nats_line"))
        in_log_call = 1
    gsub(/%(\.[*0-9]+)?s|%(d|u|llu|zu)/, "", line)
    if (in_log_call && line ~ /%[^ ]/)
        error(FNR, "log-format", "the log supports only %s, %.*s, %d, %u, %llu and %zu")
    if (in_log_call && stem != "log" && line ~ /[" ](time|pid|level|event|suppressed)=/)
        error(FNR, "log-field", "each line has a time, pid, level, event and suppressed already: rename the field")
    if (code ~ /;/)
        in_log_call = 0
}

# "%.*s" stops at a NUL, which subjects may contain. That harms no human-readable text. A text counts as protocol if it
# has CR LF, begins like an operation or a reserved subject, goes into a buffer, or if its length is used.
function check_cut_text(line, code)
{
    if (print_call != "" || calls(code, "[a-z_]*printf"))
        print_call = print_call line
    if (code !~ /[;{]$/)
        return
    if (print_call ~ /%\.\*s/ && print_call ~ /\\r\\n|"([A-Z][A-Z]+[-+]? |\$)|buffer_printf|(=|return|\)) ?snprintf/)
        error(FNR, "cut-at-nul", "%.*s stops at a NUL: write protocol with BUFFER_FORMAT()")
    print_call = ""
}

# Only functions begin with a brace on its own line (see .clang-format).
function check_function_length(line,    lines)
{
    if (line == "{") {
        function_began = FNR
    } else if (line == "}" && function_began) {
        lines = FNR - function_began + 1
        if (lines > 80)
            warn(function_began, "function-length", "a function of " lines " lines: does it do one thing?")
        function_began = 0
    }
}

# A module may have its directory's name in front: tls/context.h is tls_context.
function check_header_line(line,    last_folder)
{
    last_folder = folder
    sub(/.*\//, "", last_folder)
    if (FNR == 1 && index(line, "/* " stem ": ") != 1 && index(line, "/* " last_folder "_" stem ": ") != 1)
        error(1, "header-opening", "begin with /* " stem ": what it is, and a blank line before details")
    if (guard == "" && line ~ /^#ifndef /)
        guard = substr(line, 9)
    else if (guard != "" && !guard_seen && line ~ /^#define /)
        guard_seen = line == "#define " guard
}

function end_file(    wanted)
{
    wanted = toupper(stem)
    gsub(/[^A-Z0-9]/, "_", wanted)
    if (is_header && !(guard_seen && guard ~ /^NATTER_/ && guard ~ ("_" wanted "_H$")))
        error(1, "include-guard", "the include guard must be NATTER_<FOLDER>_" wanted "_H")
    if (lines_now > 1000)
        warn(lines_now, "file-length", lines_now " lines: is it one concept?")
    guard_seen = 0
}

FNR == 1 {
    if (NR > 1)
        end_file()
    begin_file()
}

{
    lines_now = FNR
    if (is_header)
        check_header_line($0)
    if (!in_comment && $0 ~ /^[ \t]*#[ \t]*include[ \t]*"/)
        check_own_include($0)
    else if (!in_comment && $0 ~ /^[ \t]*#[ \t]*include[ \t]*</)
        check_system_include($0)
    check_function_length($0)
    code = code_of($0)
    check_calls(code)
    check_log_format($0, code)
    if (folder ~ /^(lib\/nats|node|lookupd)(\/|$)/ && folder !~ /^node\/(config|auth)(\/|$)/)
        check_cut_text($0, code)
}

END {
    if (NR > 0)
        end_file()
}
