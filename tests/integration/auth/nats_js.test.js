"use strict";
// How the JavaScript clients authenticate, and which error they get for wrong credentials.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { startServer } = require("../../support/harness");

const clients = {
    "@nats-io/transport-node": require("@nats-io/transport-node"),
    nats: require("nats"),
};

// Each user may publish to one subject only, which shows who the client was taken for. The hash is of "sesame".
const users = `authorization { users: [
    { user: ali, password: sesame, permissions: { publish: "who.ali" } }
    { user: eve, password: "$2a$11$zVHmKQtGGQob.b/Nc7l9NOqG07IRBlWh59J2KvW7qT9yu6wH1OiyK", permissions: { publish: "who.eve" } }
    { nkey: UDSAGCMYZ7K22FZDYFU7SVVKBOPLQYM3LGJL2YJMFL2CR26HT6G7AGME, permissions: { publish: "who.key" } }
] }`;
const seeds = {
    right: "SUAACCAPCYOSIKZSHFAEOTSVLRRWU4LYP6DI3FE3UKU3BN56YXGNHWVCJA",
    wrong: "SUANVU6MYW7LPMFJUKNZJDMGP54HC2TDLRKU4R2AHEZCWJA5CYHQQAPSUA",
};

describe("authentication", () => {
    let tokenServer, userServer;

    before(async () => {
        tokenServer = await startServer({ config: "authorization { token: sesame }" });
        userServer = await startServer({ config: users });
    });
    after(() => Promise.all([tokenServer.stop(), userServer.stop()]));

    for (const [name, client] of Object.entries(clients)) {
        const connect = (server, options) => client.connect({ servers: server.address, reconnect: false, ...options });
        const withKey = (seed) => ({ authenticator: client.nkeyAuthenticator(new TextEncoder().encode(seed)) });
        const isRefused = (server, options) => assert.rejects(connect(server, options), /authorization violation/i);

        it(`${name}: with a token`, async () => {
            await (await connect(tokenServer, { token: "sesame" })).close();
            await isRefused(tokenServer, { token: "sesam" });
            await isRefused(tokenServer, {});
        });

        it(`${name}: with a password, a hashed password or a key`, async () => {
            const logins = {
                ali: { user: "ali", pass: "sesame" },
                eve: { user: "eve", pass: "sesame" },
                key: withKey(seeds.right),
            };
            for (const [who, credentials] of Object.entries(logins)) {
                const nc = await connect(userServer, credentials);
                const received = [];
                nc.subscribe("who.*", { callback: (_, message) => received.push(message.subject) });
                for (const subject of Object.keys(logins)) nc.publish(`who.${subject}`);
                await nc.flush();
                assert.deepEqual(received, [`who.${who}`]);
                await nc.close();
            }
            await isRefused(userServer, { user: "ali", pass: "sesam" });
            await isRefused(userServer, { user: "eve", pass: "sesam" });
            await isRefused(userServer, withKey(seeds.wrong));
            await isRefused(userServer, {});
        });
    }
});
