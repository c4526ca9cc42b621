"use strict";
// tokens: end users with tokens, under the rules of docs/guides/tokens.md.

const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { file } = require("../harness");

const SECRET = "a secret of at least thirty-two bytes";
const guide = fs.readFileSync(path.join(__dirname, "../../../docs/guides/tokens.md"), "utf8");
const reference = fs.readFileSync(path.join(__dirname, "../../../docs/reference/tokens.md"), "utf8");
fs.writeFileSync(file("token.secret"), SECRET);

const encode = new Function(`return ${reference.match(/const encode = ([^`]*)/)[1]}`)();

function tokenOf(sub, more = {}) {
    const iat = Math.floor(Date.now() / 1000);
    const claims = { iss: "https://id.example.com", aud: "natter", sub, teams: ["red"], iat, exp: iat + 3600, ...more };
    const text = [{ alg: "HS256" }, claims]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${crypto.createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

// The first configuration of the guide, with a secret in place of the URL, and <more> members in its entry.
const guideConfig = (more = "") =>
    guide
        .match(/```conf\n([^`]*)/)[1]
        .replace("$BACKEND_PASSWORD", "x")
        .replace("authorization {", "$& timeout: 45")
        .replace(/jwks_url: \S+/, `secret_file: "${file("token.secret")}"\n${more}`);

// An entry of "tokens" that accepts tokenOf(), with <more> members.
const tokenEntry = (more) =>
    `{ issuer: "https://id.example.com", audience: natter, secret_file: "${file("token.secret")}"\n${more} }`;

module.exports = { encode, guideConfig, tokenEntry, tokenOf };
