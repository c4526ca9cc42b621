"use strict";
// Leaf nodes of both kinds log in with creds files at hubs of both kinds, which are in operator mode.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { connect, credsAuthenticator } = require("@nats-io/transport-node");
const { TIMEOUT_MS, file, freePort, onFreePorts, startServer, until } = require("../../support/harness");
const { Key, Operator } = require("../../support/js/operator.js");

const programs = { natter: undefined, "nats-server": process.env.NATTER_NATS_SERVER };

for (const [hubKind, leafKind] of [
    ["natter", "natter"],
    ["natter", "nats-server"],
    ["nats-server", "natter"],
]) {
    describe(`${leafKind} as a leaf node of ${hubKind} in operator mode`, () => {
        const [servers, connections] = [[], []];
        const signer = new Key("A");
        let operator, shop, edge, hub, leafPort, httpPort, atHub, atLeaf;

        const configureHub = () =>
            fs.writeFileSync(
                file("hub.conf"),
                `${operator.config()}http: "127.0.0.1:${httpPort}"
            authorization { timeout: 45 }
            leafnodes { listen: "127.0.0.1:${leafPort}", authorization { timeout: 45 } }\n`,
            );
        const leafCount = async () => (await (await fetch(`http://127.0.0.1:${httpPort}/leafz`)).json()).leafnodes;

        async function addServer(kind, name) {
            servers.push(await startServer({ args: ["-c", file(`${name}.conf`)], program: programs[kind] }));
            return servers.at(-1);
        }

        function addLeaf(user) {
            fs.writeFileSync(file(`${user.name}.creds`), user.creds);
            fs.writeFileSync(
                file(`${user.name}.conf`),
                `leafnodes { remotes: [
                { url: "nats-leaf://127.0.0.1:${leafPort}", credentials: "${file(`${user.name}.creds`)}" } ] }\n`,
            );
            return addServer(leafKind, user.name);
        }

        // <received> has the subjects that begin with "news".
        async function login(server, user) {
            const authenticator = user && credsAuthenticator(Buffer.from(user.creds));
            const nc = await connect({ servers: server.address, authenticator, timeout: TIMEOUT_MS });
            connections.push(nc);
            nc.received = [];
            nc.subscribe("news.>", { callback: (_, message) => nc.received.push(message.subject) });
            await nc.flush();
            return nc;
        }

        before(async () => {
            operator = await Operator.create();
            shop = await operator.account("shop", { signing_keys: [signer.public] });
            await operator.account("bank");
            edge = await shop.user(
                "edge",
                { pub: { deny: ["news.private"] }, allowed_connection_types: ["LEAFNODE"] },
                { signer },
            );
            hub = await onFreePorts(async () => {
                [leafPort, httpPort] = [await freePort(), await freePort()];
                configureHub();
                return addServer(hubKind, "hub");
            });
            atLeaf = await login(await addLeaf(edge));
            atHub = await login(hub, await shop.user("web"));
        });
        after(async () => {
            await Promise.all(connections.map((nc) => nc.close()));
            await Promise.all(servers.map((server) => server.kill()));
        });

        it("requests cross in both directions", async () => {
            for (const [from, to, subject] of [
                [atLeaf, atHub, "up"],
                [atHub, atLeaf, "down"],
            ]) {
                to.subscribe(subject, { callback: (_, message) => message.respond(subject) });
                assert.equal((await until(() => from.request(subject, "", { timeout: 5000 }))).string(), subject);
            }
        });

        it("messages reach only the account of the token, and only if it permits them", async () => {
            const atBank = await login(hub, await operator.accounts.at(-1).user("teller"));
            atLeaf.publish("news.private");
            atLeaf.publish("news.public");
            await until(() => atHub.received.length > 0, "a message arrives");
            await atBank.flush();
            assert.deepEqual([atHub.received, atBank.received], [["news.public"], []]);
        });

        it("the hub refuses tokens that are expired, foreign, only for clients, or of another key", async () => {
            const foreign = await (await Operator.create()).account("foreign");
            const thief = await shop.user("thief");
            const users = [
                await shop.user("expired", {}, { exp: 1 }),
                await foreign.user("foreign"),
                await shop.user("client", { allowed_connection_types: ["STANDARD"] }),
                { ...thief, creds: thief.creds.replace(thief.jwt, edge.jwt) },
            ];
            for (const user of users) {
                const leaf = await addLeaf(user);
                await until(() => /authorization.violation/i.test(leaf.log), `the hub refuses "${user.name}"`);
                await leaf.kill();
            }
            await until(async () => (await leafCount()) === 1, "only the first leaf node is connected");
        });

        it("the hub closes a leaf node whose user is revoked", async () => {
            await shop.update({ revocations: { [edge.public]: Math.floor(Date.now() / 1000) } });
            configureHub();
            hub.signal("reload");
            await until(async () => (await leafCount()) === 0, "the leaf node is gone");
        });
    });
}
