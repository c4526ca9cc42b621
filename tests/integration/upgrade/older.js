"use strict";
// older: the binaries and files of natter 1.0.0, which ./with_older provides.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const path = require("node:path");

const { NATTER_OLDER, NATTER_OLDER_COMMIT } = process.env;
assert.ok(NATTER_OLDER && NATTER_OLDER_COMMIT, "run this test through tests/integration/upgrade/with_older");

const root = path.join(__dirname, "../../..");
const binary = (name) => path.join(NATTER_OLDER, "build/release/bin", name);
const git = (...args) => execFileSync("git", ["-C", root, ...args], { encoding: "utf8", maxBuffer: Infinity });

module.exports = {
    // Has the members of the harness's `programs`.
    older: { node: binary("natter-node"), daemon: binary("natter-lookupd"), natter: binary("natter") },
    olderFiles: () => git("ls-tree", "-r", "--name-only", NATTER_OLDER_COMMIT).trimEnd().split("\n"),
    readOlder: (name) => git("show", `${NATTER_OLDER_COMMIT}:${name}`),
    root,
};
