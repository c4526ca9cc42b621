"use strict";
// npm_package: applications outside the checkout, which have the tarball of natter-client installed.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { newFolder } = require("../../support/harness");

const ROOT = path.join(__dirname, "../../..");

// Returns a new directory with <files>, the package, and links to the packages of these tests. There is no network.
function newApplication(files = {}) {
    const root = newFolder();
    const options = { cwd: root, encoding: "utf8" };
    const archive = execFileSync(
        "npm",
        ["pack", "--silent", "--offline", "--cache", "cache", `${ROOT}/lib/js`],
        options,
    ).trim();
    const [, release] = fs.readFileSync(`${ROOT}/lib/nats/version.h`, "utf8").match(/define NATTER_RELEASE "(.*)"/);
    assert.equal(archive, `natter-client-${release}.tgz`);
    fs.mkdirSync(`${root}/node_modules/natter-client`, { recursive: true });
    execFileSync("tar", ["-xzf", archive, "--strip-components=1", "-C", "node_modules/natter-client"], options);
    for (const name of fs.readdirSync(`${__dirname}/node_modules`).filter((name) => !/^\.(?!bin)/.test(name)))
        fs.symlinkSync(`${__dirname}/node_modules/${name}`, `${root}/node_modules/${name}`);
    for (const [name, text] of Object.entries(files)) {
        fs.mkdirSync(path.dirname(`${root}/${name}`), { recursive: true });
        fs.writeFileSync(`${root}/${name}`, text);
    }
    return root;
}

module.exports = { ROOT, newApplication };
