"use strict";
// older: the binaries and files of the earlier releases, which ./with_older provides.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const path = require("node:path");

const { NATTER_OLDER, NATTER_OLDER_COMMIT, NATTER_OLDEST } = process.env;
assert.ok(
    NATTER_OLDER && NATTER_OLDER_COMMIT && NATTER_OLDEST,
    "run this test through tests/integration/upgrade/with_older",
);

const root = path.join(__dirname, "../../..");
const git = (...args) => execFileSync("git", ["-C", root, ...args], { encoding: "utf8", maxBuffer: Infinity });

// Returns the members of the harness's `programs`, and the path of natter.js.
function release(directory, client) {
    const binary = (name) => path.join(directory, "build/release/bin", name);
    return {
        node: binary("natter-node"),
        daemon: binary("natter-lookupd"),
        natter: binary("natter"),
        client: path.join(directory, client),
    };
}

module.exports = {
    older: release(NATTER_OLDER, "lib/js/natter.js"),
    oldest: release(NATTER_OLDEST, "node/protocols/http/js_client/natter.js"),
    olderFiles: () => git("ls-tree", "-r", "--name-only", NATTER_OLDER_COMMIT).trimEnd().split("\n"),
    readOlder: (name) => git("show", `${NATTER_OLDER_COMMIT}:${name}`),
    root,
};
