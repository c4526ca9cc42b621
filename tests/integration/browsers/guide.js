"use strict";
// guide: the code blocks of docs/guides/browsers.md, and tokens for its configuration.

const { createHmac } = require("node:crypto");
const fs = require("node:fs");

const GUIDE = fs.readFileSync(`${__dirname}/../../../docs/guides/browsers.md`, "utf8");
const SECRET = "a secret of at least thirty-two bytes";
const blocks = (language) =>
    [...GUIDE.matchAll(/^```(\w+)\n(.*?)^```/gms)].filter((block) => block[1] === language).map((block) => block[2]);

const withoutImports = (code) => code.replace(/^import .*/gm, "");

function signClaims(claims) {
    const text = [{ alg: "HS256" }, claims]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

const sign = (seconds, sub = "ann") => signClaims({ sub, rooms: [7, 8], exp: Math.ceil(Date.now() / 1000) + seconds });

module.exports = { SECRET, blocks, sign, signClaims, withoutImports };
