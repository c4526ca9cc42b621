"use strict";
// guide: the code blocks of docs/guides/browsers.md and its reference pages, or of another guide, and a node and tokens
// for their configuration.

const { createHmac } = require("node:crypto");
const fs = require("node:fs");
const { file, startNode } = require("../../support/harness");

const BROWSER_PAGES = ["guides/browsers", "reference/browsers", "reference/proxies", "reference/javascript-react"];
const read = (guide) =>
    (guide === "browsers" ? BROWSER_PAGES : [`guides/${guide}`])
        .map((page) => fs.readFileSync(`${__dirname}/../../../docs/${page}.md`, "utf8"))
        .join("\n");
const SECRET = "a secret of at least thirty-two bytes";
const blocks = (language, guide = "browsers") =>
    [...read(guide).matchAll(/^```(\w+)\n(.*?)^```/gms)]
        .filter((block) => block[1] === language)
        .map((block) => block[2]);

const withoutImports = (code) => code.replace(/^import .*/gm, "");

function signClaims(claims) {
    const text = [{ alg: "HS256" }, claims]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${text}.${createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

const sign = (seconds, sub = "ann") => signClaims({ sub, rooms: [7, 8], exp: Math.ceil(Date.now() / 1000) + seconds });

// Returns the URL of a node with the guide's first configuration.
async function startGuideNode(t, guide) {
    if (!fs.existsSync(file("token.secret"))) fs.writeFileSync(file("token.secret"), SECRET);
    const rules = blocks("conf", guide)[0]
        .replace(/^websocket.*/, "")
        .replace("token.secret", `"${file("token.secret")}"`);
    const node = await startNode(rules, "no_tls: true, http: true", { killAfter: t });
    return `http://127.0.0.1:${node.websocketPort}`;
}

module.exports = { SECRET, blocks, sign, signClaims, startGuideNode, withoutImports };
