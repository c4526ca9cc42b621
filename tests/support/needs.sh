# For scripts that run tests in JavaScript: . tests/support/needs.sh
#
# Each function skips the test, with exit status 77 and a reason, if something is missing.

skip() {
    echo "skipped: $1"
    exit 77
}

need() { # COMMAND PACKAGE
    command -v "$1" >/dev/null || skip "$1 is missing (apt-get install $2)"
}

need_node() { # DIR...: and the npm packages that tests/tools/install-npm has put there
    command -v node >/dev/null || skip "node is missing (install Node.js 26)"
    [ "$(node --version | sed 's/^v\([0-9]*\).*/\1/')" -ge 26 ] || skip "node is $(node --version), but v26 is needed"
    for folder; do
        folder=$(cd "$folder" && pwd)
        cmp -s "$folder/package-lock.json" "$folder/node_modules/.installed" ||
            skip "npm packages are missing; run tests/tools/install-npm ${folder##*/tests/}"
        NODE_PATH=${NODE_PATH:+$NODE_PATH:}$folder/node_modules
        export NODE_PATH
    done
}
