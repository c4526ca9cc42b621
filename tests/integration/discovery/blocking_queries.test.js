"use strict";
// Requests that block until a service changes.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const nats = require("nats");
const { OPERATOR, assertInTime, until, withCluster } = require("../../support/harness");

async function register(node, name, metadata = {}) {
    const connection = await nats.connect({ servers: node.url, reconnect: false });
    await connection.services.add({ name, version: "1.0.0", metadata });
    await connection.flush();
    return connection;
}

// Sends a request on a connection of its own. <answer> is undefined until <done>.
function block(daemon, path, headers = {}) {
    const reader = { request: http.get(daemon.url + path, { agent: false, headers }) };
    reader.done = new Promise((resolve) => {
        reader.request.once("error", (error) => resolve({ status: error.code }));
        reader.request.once("response", (response) => {
            let text = "";
            response.on("data", (data) => {
                text += data;
            });
            response.once("end", () =>
                resolve({ status: response.statusCode, headers: response.headers, body: JSON.parse(text) }),
            );
        });
    }).then((answer) => {
        reader.answer = answer;
        return answer;
    });
    return reader;
}

const ADMIN = "{ user: admin, password: sesame, role: operator }";
const asAdmin = (daemon, path) => fetch(daemon.url + path, { headers: { authorization: `Basic ${btoa(OPERATOR)}` } });

const hasBlocked = (daemon, count) =>
    until(
        async () =>
            (await (await asAdmin(daemon, "/metrics")).text()).includes(
                `\nnatter_lookupd_http_blocked_requests ${count}\n`,
            ),
        `${count} are blocked`,
    );

// The index of a daemon without services, once it knows that.
const firstIndex = (daemon) => until(async () => (await (await asAdmin(daemon, "/services")).json()).index);

// Waits until the daemon has <count> instances that are ok, and returns its answer.
const settled = (daemon, name, count) =>
    until(async () => {
        const answer = await daemon.json(`/services/${name}`);
        return answer.total === count && answer.instances.every(({ status }) => status === "ok") && answer;
    });

describe("a blocking request", { concurrency: true }, () => {
    it(
        "waits at another daemon, for its own service only",
        withCluster(async (cluster) => {
            const [first, second] = [await cluster.daemon(), await cluster.daemon()];
            const node = await cluster.node();
            const billing = await register(node, "billing", { port: "80", tags: "a, b" });
            const {
                index,
                instances: [{ address, port, tags }],
            } = await settled(first, "billing", 1);
            assert.deepEqual([address, port, tags], ["127.0.0.1", 80, ["a", "b"]]);
            await until(async () => (await second.json("/services/billing")).index === index);

            const missing = JSON.parse((await second.get("/services/mail")).body);
            const forMail = block(second, `/services/mail?status=passing&index=${missing.index}`);
            const forBilling = block(second, `/services/billing?index=${index}`);
            await hasBlocked(second, 2);
            const mail = await register(node, "mail");
            assert.equal((await forMail.done).body.instances[0].status, "ok");
            assert.equal((await second.json(`/services/billing?index=${index}&wait=20ms`)).index, index);
            assert.equal(forBilling.answer, undefined);
            assert.match(index, /^[1-9]\d{0,13}$/);
            const afterUpgrade = await second.get("/v1/health/service/billing?index=9007199254740991");
            assert.match(afterUpgrade.headers.get("x-consul-index"), /^[1-9]\d{0,13}$/);

            await billing.close();
            assert.equal((await forBilling.done).status, 404);
            await mail.close();
        }),
    );

    it(
        "ends when its reader leaves, the last node dies, or the daemon stops",
        withCluster(async (cluster) => {
            const [daemon, stopping] = [await cluster.daemon(), await cluster.daemon()];
            const node = await cluster.node();
            const path = `/services?index=${await firstIndex(daemon)}`;
            const [leaving, staying] = [block(daemon, path), block(daemon, path)];
            await hasBlocked(daemon, 2);
            leaving.request.destroy();
            await hasBlocked(daemon, 1);

            const last = block(stopping, `/services?index=${await firstIndex(stopping)}`);
            await hasBlocked(stopping, 1);
            await stopping.stop();
            assert.deepEqual([(await last.done).status, last.answer.body.services], [200, []]);

            await node.kill();
            const { status, headers, body } = await staying.done;
            assert.deepEqual([status, headers["retry-after"], body.message], [503, "1", "NOT_KNOWN_YET"]);
        }),
    );

    it(
        "takes Consul's token, and ends with a reload, which may remove its user",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ http: `users: [ ${ADMIN}, { token: sesame-sesame-sesame } ]` });
            await cluster.node();
            const index = await firstIndex(daemon);
            const ask = (token) => block(daemon, `/v1/catalog/services?index=${index}`, { "X-Consul-Token": token });
            assert.equal((await ask("wrong").done).status, 401);
            const reader = ask("sesame-sesame-sesame");
            await hasBlocked(daemon, 1);
            fs.writeFileSync(
                daemon.config,
                fs.readFileSync(daemon.config, "utf8").replace("sesame-sesame", "another-token"),
            );
            daemon.signal("SIGHUP");
            assert.equal((await reader.done).status, "ECONNRESET");
            assert.equal((await ask("sesame-sesame-sesame").done).status, 401);
        }),
    );

    it(
        "does not share its answer with a user of another account",
        withCluster(async (cluster) => {
            const tokens = { A: "a".repeat(16), B: "b".repeat(16) };
            const daemon = await cluster.daemon({
                http: `users: [ ${ADMIN}, { token: ${tokens.A}, accounts: [A] }, { token: ${tokens.B}, accounts: [B] } ]`,
            });
            const node = await cluster.node({
                config: "accounts { A { users: [ { user: a, password: a } ] }, B {} }\nno_auth_user: a",
            });
            const index = await firstIndex(daemon);
            const ask = (token) => block(daemon, `/v1/catalog/services?index=${index}`, { "X-Consul-Token": token });
            const ofA = ask(tokens.A);
            await hasBlocked(daemon, 1);
            const ofB = ask(tokens.B);
            await hasBlocked(daemon, 2);
            const connection = await register(node, "secret");
            assert.deepEqual((await ofA.done).body, { secret: [] });
            await hasBlocked(daemon, 1);
            await daemon.stop();
            assert.deepEqual((await ofB.done).body, {});
            await connection.close();
        }),
    );

    it(
        "is one of more than HTTP has connections, and all are woken within a second",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const node = await cluster.node();
            const [staying, leaving] = [await register(node, "web"), await register(node, "web")];
            const { index } = await settled(daemon, "web", 2);
            const readers = [];
            while (readers.length < 1100) {
                for (let i = 0; i < 100; i++)
                    readers.push(block(daemon, `/services/web?index=${index}&limit=${1 + (i % 3)}`));
                await hasBlocked(daemon, readers.length);
            }
            assert.equal((await daemon.get("/clients")).status, 200);
            const begun = performance.now();
            await leaving.close();
            for (const [i, reader] of readers.entries()) {
                const { status, body } = await reader.done;
                assert.deepEqual([status, body.total, body.limit], [200, 1, 1 + ((i % 100) % 3)]);
            }
            assertInTime(performance.now() - begun, 1000);
            await hasBlocked(daemon, 0);
            await staying.close();
        }),
    );
});
