"use strict";
// files: temporary files and certificates. They are removed when the test process ends.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");

let root;

// Returns the path of a temporary file.
function file(name) {
    if (root === undefined) {
        root = fs.mkdtempSync(path.join(os.tmpdir(), "natter-"));
        process.on("exit", () => fs.rmSync(root, { recursive: true, force: true, maxRetries: 3 }));
    }
    return path.join(root, name);
}

// Writes a temporary file, and returns its path.
function writeFile(name, text) {
    fs.writeFileSync(file(name), text);
    return file(name);
}

const newFolder = () => fs.mkdtempSync(file("folder-"));

// Writes the certificates and keys that the script make_keys describes.
const makeKeys = (folder) => execFileSync(path.join(__dirname, "../../unit/support/make_keys"), [folder]);

// Returns a "tls" block. Clients trust file('ca.pem').
function tlsBlock(more = "") {
    if (!fs.existsSync(file("ca.pem"))) makeKeys(root);
    return `tls { cert_file: "${file("server.pem")}", key_file: "${file("server.key")}", timeout: 45\n ${more} }\n`;
}

module.exports = { file, makeKeys, newFolder, tlsBlock, writeFile };
