"use strict";
// resolvers: servers in operator mode, and the requests that nsc sends to them.

const crypto = require("node:crypto");
const fs = require("node:fs");
const { connect, createInbox, credsAuthenticator, jwtAuthenticator } = require("nats");
const { TIMEOUT_MS, clusterBlock, file, startServer, until } = require("../harness");
const { Key, payloadOf, signToken } = require("./operator.js");

let count = 0;
const newDirectory = () => file(`${++count}/jwt`);
const tokenFile = (dir, account) => `${dir}/${account.public}.jwt`;
const storedToken = (dir, account) =>
    fs.existsSync(tokenFile(dir, account)) && fs.readFileSync(tokenFile(dir, account), "utf8");

function writeTokens(dir, accounts) {
    fs.mkdirSync(dir, { recursive: true });
    for (const account of accounts) fs.writeFileSync(tokenFile(dir, account), account.jwt);
    return dir;
}

const hashOf = (tokens) =>
    tokens
        .map((token) => crypto.createHash("sha256").update(token).digest())
        .reduce((sum, hash) => sum.map((byte, i) => byte ^ hash[i]), Buffer.alloc(32));

const FUTURE = 4e9;

// The account has the users <ann> and <bob>.
async function accountWithUsers(operator, ...args) {
    const account = await operator.account(...args);
    return Object.assign(account, { ann: await account.user("ann"), bob: await account.user("bob") });
}

// Tokens that must not count for <account>, although they claim to be newer.
function forgeries(account) {
    const payload = { ...payloadOf(account.jwt), iat: FUTURE };
    const stranger = new Key("O");
    return [
        signToken(payload, stranger),
        signToken({ ...payload, iss: stranger.public }, stranger),
        signToken({ ...payload, iss: account.public }, account.key),
        signToken({ ...payload, sub: new Key("A").public }, account.operator.key),
        "hello",
    ];
}

// <accounts> have a member "public".
const deletion = (signer, accounts, more = {}) =>
    signToken(
        {
            sub: signer.public,
            nats: { type: "generic", version: 2, accounts: accounts.map((account) => account.public) },
            ...more,
        },
        signer,
    );

// Ends the connection with the test <t>. <user> has "creds", or "jwt" and "seed".
async function login(t, server, user) {
    const authenticator = user.creds
        ? credsAuthenticator(Buffer.from(user.creds))
        : jwtAuthenticator(user.jwt, Buffer.from(user.seed));
    const nc = await connect({
        servers: server.address,
        authenticator,
        reconnect: false,
        ignoreClusterUpdates: true,
        timeout: TIMEOUT_MS,
    });
    t.after(() => nc.close());
    return nc;
}

const isAccepted = (t, server, user) =>
    login(t, server, user).then(
        (nc) => nc.close().then(() => true),
        (error) => {
            if (!/authorization violation|authentication expired/i.test(error.message)) throw error;
            return false;
        },
    );

// Returns the texts of the answers, until isComplete(texts).
async function ask(nc, subject, payload = "", isComplete = () => true) {
    const inbox = createInbox();
    const answers = nc.subscribe(inbox);
    const late = setTimeout(() => answers.unsubscribe(), TIMEOUT_MS);
    const texts = [];
    nc.publish(subject, Buffer.from(payload), { reply: inbox });
    for await (const message of answers) {
        texts.push(Buffer.from(message.data).toString());
        if (isComplete(texts)) break;
    }
    clearTimeout(late);
    return texts;
}

// The requests of nsc, on a connection to the system account. They return the first answer, without "server".
function nsc(nc) {
    const status = async (subject, payload) => {
        const { server, ...rest } = JSON.parse((await ask(nc, subject, payload))[0]);
        return server.name && rest;
    };
    return {
        nc,
        push: (token, key) => status(key ? `$SYS.REQ.ACCOUNT.${key}.CLAIMS.UPDATE` : "$SYS.REQ.CLAIMS.UPDATE", token),
        pushOld: (token, key) => status(`$SYS.ACCOUNT.${key}.CLAIMS.UPDATE`, token),
        delete: (token) => status("$SYS.REQ.CLAIMS.DELETE", token),
        list: async () => (await status("$SYS.REQ.CLAIMS.LIST")).data.sort(),
        lookup: async (key) => (await ask(nc, `$SYS.REQ.ACCOUNT.${key}.CLAIMS.LOOKUP`))[0],
        pull: async (hash) =>
            (await ask(nc, "$SYS.REQ.CLAIMS.PACK", hash, (texts) => texts.at(-1) === "")).slice(0, -1).sort(),
    };
}

// Starts a server that ends with the test <t>. Options:
//     resolver   its text; the default is a block with <type>, <dir> and <more>
//     routes     servers to connect to; without this list there is no cluster
//     program    another one than the node under test
//     text       further options
//     config     in place of operator.config()
// The result has the requests of nsc in <admin>, unless <isEmpty>.
async function operatorServer(
    t,
    operator,
    {
        type = "full",
        dir = newDirectory(),
        more = "",
        resolver,
        preload = [operator.system],
        routes,
        program,
        text = "",
        config,
        isEmpty,
    } = {},
) {
    const server = await startServer({
        program,
        stopAfter: t,
        config: (node, accounts = preload) => `
        ${config ?? operator.config({ resolver: resolver ?? `{ type: ${type}, dir: "${dir}"\n${more} }`, preload: accounts })}
        authorization { timeout: 45 }, http: "127.0.0.1:${node.httpPort}"
        ${
            routes
                ? clusterBlock(
                      node,
                      routes.map((other) => other.routePort),
                  )
                : ""
        }
        ${text}`,
    });
    server.dir = dir;
    server.stores = (account) =>
        until(() => storedToken(dir, account) === account.jwt, `the token of ${account.name} is stored`);
    if (!isEmpty) server.admin = nsc(await login(t, server, operator.admin));
    return server;
}

module.exports = {
    FUTURE,
    accountWithUsers,
    ask,
    deletion,
    forgeries,
    hashOf,
    isAccepted,
    login,
    newDirectory,
    operatorServer,
    storedToken,
    tokenFile,
    writeTokens,
};
