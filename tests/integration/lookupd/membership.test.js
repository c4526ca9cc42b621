"use strict";
// Nodes that know only lookup daemons: how they find each other, and what the daemons know of them.

const { describe, it } = require("node:test");
const assert = require("node:assert/strict");
const nats = require("nats");
const { TIMEOUT_MS, assertInTime, until, withCluster } = require("../../support/harness");

// Sends numbered messages from a client of <from> to a client of <to>. Both nodes stay up, so every message must arrive
// once, in order.
class NumberedMessages {
    static async start(from, to) {
        const messages = new NumberedMessages();
        messages.from = await nats.connect({ servers: from.url, reconnect: false });
        messages.to = await nats.connect({ servers: to.url, reconnect: false });
        messages.published = 0;
        messages.next = 0;
        messages.gaps = [];
        const subject = `numbered.${Math.random().toString(36).slice(2)}`;
        messages.to.subscribe(subject, {
            callback: (error, message) => {
                const number = Number(message.string());
                if (number !== messages.next && messages.isStarted)
                    messages.gaps.push(`${number} after ${messages.next - 1}`);
                messages.next = number + 1;
            },
        });
        messages.timer = setInterval(() => {
            messages.from.publish(subject, String(messages.published++));
        }, 2);
        await until(() => messages.next > 0, "the first message arrives");
        messages.isStarted = true;
        return messages;
    }

    async continues() {
        const seen = this.next;
        await until(() => this.next > seen + 20, "messages continue to arrive");
    }

    async stop() {
        await this.continues();
        clearInterval(this.timer);
        await this.from.flush();
        await until(() => this.next === this.published, "all messages have arrived");
        assert.deepEqual(this.gaps, []);
        await Promise.all([this.from.close(), this.to.close()]);
    }
}

describe("nodes that share a lookup daemon", () => {
    it(
        "form a mesh, and all know a new node within a second",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            for (let i = 0; i < 4; i++) {
                const node = await cluster.node();
                const start = Date.now();
                await cluster.isMeshed();
                assertInTime(Date.now() - start, 1000);
                await until(async () => (await daemon.nodes()).length === i + 1);
                const [entry] = (await daemon.nodes()).filter(({ name }) => name === node.name);
                assert.deepEqual(entry.client_urls, [`127.0.0.1:${node.port}`]);
                assert.equal(entry.kind, "natter");
            }
            await (await NumberedMessages.start(cluster.nodes[0], cluster.nodes[3])).stop();
        }),
    );

    it(
        "agree on a generated cluster name if none is configured",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            for (let i = 0; i < 3; i++) await cluster.node({ cluster: null });
            await cluster.isMeshed();
            await until(async () => {
                const nodes = await daemon.nodes();
                return nodes.length === 3 && new Set(nodes.map((node) => node.cluster)).size === 1;
            }, "three nodes in one cluster");
        }),
    );

    it(
        "take the cluster name from the daemon's configuration",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: "cluster { name: given }" });
            for (let i = 0; i < 3; i++) await cluster.node({ cluster: null });
            await cluster.isMeshed();
            await until(async () => (await daemon.nodes("?cluster=given")).length === 3);
        }),
    );

    it(
        "are removed when they are gone, with the reason",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const [remaining, stopped, killed, frozen] = [
                await cluster.node(),
                await cluster.node(),
                await cluster.node(),
                await cluster.node(),
            ];
            await cluster.isMeshed();
            await until(async () => (await daemon.nodes()).length === 4);
            const reasonOf = async (node) => (await daemon.tombstones()).find(({ name }) => name === node.name)?.reason;
            await stopped.stop();
            await until(async () => (await reasonOf(stopped)) === "left");
            await killed.kill();
            await until(async () => (await reasonOf(killed)) === "closed");
            const start = Date.now();
            frozen.signal("SIGSTOP");
            await until(async () => (await reasonOf(frozen)) === "silent");
            assertInTime(Date.now() - start, 11_000);
            assert.deepEqual(
                (await daemon.nodes()).map(({ name }) => name),
                [remaining.name],
            );
            frozen.signal("SIGCONT");
            await until(async () => (await daemon.nodes()).length === 2, "the frozen node is registered again");
            await cluster.isMeshed();
        }),
    );

    it(
        "register again within two seconds after it restarted, and lose no message",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const other = await cluster.daemon();
            for (let i = 0; i < 3; i++) await cluster.node();
            await cluster.isMeshed();
            await until(async () => (await other.nodes()).length === 3 && (await daemon.nodes()).length === 3);
            const messages = await NumberedMessages.start(cluster.nodes[0], cluster.nodes[2]);
            const subject = (await daemon.json("/subjects")).subjects[0].subject;
            for (const ends of ["kill", "stop"]) {
                await daemon[ends]();
                await messages.continues();
                await daemon.start();
                await daemon.isUp();
                const start = Date.now();
                await until(async () => (await daemon.nodes()).length === 3);
                await until(async () => (await daemon.get(`/lookup?subject=${subject}`)).status === 200);
                assertInTime(Date.now() - start, 2000);
            }
            await messages.stop();
        }),
    );

    it(
        "keep working after all daemons were killed",
        withCluster(async (cluster) => {
            const daemons = [await cluster.daemon(), await cluster.daemon()];
            for (let i = 0; i < 3; i++) await cluster.node();
            await cluster.isMeshed();
            const messages = await NumberedMessages.start(cluster.nodes[1], cluster.nodes[2]);
            for (const daemon of daemons) await daemon.kill();
            await messages.continues();
            await (await NumberedMessages.start(cluster.nodes[2], cluster.nodes[0])).stop();
            await messages.stop();
            await cluster.isMeshed();
        }),
    );

    it(
        "form one cluster when ten nodes and three daemons start at once",
        withCluster(async (cluster) => {
            const starts = [];
            for (let i = 0; i < 3; i++) await cluster.daemon({ isAwaited: false });
            for (let i = 0; i < 10; i++) starts.push(cluster.node({ isAwaited: false }));
            await Promise.all(starts);
            for (const process of [...cluster.daemons, ...cluster.nodes]) await process.isUp();
            await cluster.isMeshed();
            for (const daemon of cluster.daemons) await until(async () => (await daemon.nodes()).length === 10);
            await (await NumberedMessages.start(cluster.nodes[9], cluster.nodes[0])).stop();
        }),
    );
});

describe("clusters that share a lookup daemon", () => {
    it(
        "stay separate",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const shop = [await cluster.node(), await cluster.node()];
            const bank = [await cluster.node({ cluster: "bank" }), await cluster.node({ cluster: "bank" })];
            await cluster.isMeshed(shop);
            await cluster.isMeshed(bank);
            await until(async () => (await daemon.nodes()).length === 4);
            assert.deepEqual(
                (await daemon.nodes("?cluster=bank")).map(({ name }) => name).sort(),
                bank.map(({ name }) => name),
            );
            const [here, there] = [
                await nats.connect({ servers: shop[0].url }),
                await nats.connect({ servers: bank[0].url }),
            ];
            there.subscribe("secret", { callback: () => {} });
            await there.flush();
            await until(async () => (await daemon.get("/lookup?subject=secret")).status === 200);
            assert.equal((await daemon.get("/lookup?subject=secret&cluster=shop")).status, 404);
            await assert.rejects(here.request("secret", "", { timeout: TIMEOUT_MS }), { code: "503" });
            await Promise.all([here.close(), there.close()]);
            await cluster.isMeshed(shop);
        }),
    );

    it(
        "are refused if the daemon is configured for another cluster",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: "cluster { name: bank }" });
            const refused = await cluster.node();
            await cluster.node({ cluster: "bank" });
            await until(async () => (await daemon.nodes()).length === 1);
            await until(() => refused.log.includes("does not match"), "the node logs the reason");
            assert.equal((await daemon.nodes())[0].cluster, "bank");
        }),
    );

    it(
        "must send the configured user and password",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon({ lines: 'cluster { authorization { user: u, password: "s3cret" } }' });
            const refused = await cluster.node();
            await until(() => refused.log.includes("Authorization Violation"), "the node logs the reason");
            const accepted = await cluster.node({
                name: "accepted",
                daemons: [],
                args: ["--lookupd", `nats-route://u:s3cret@127.0.0.1:${daemon.routePort}`],
            });
            await until(async () => (await daemon.nodes()).some(({ name }) => name === "accepted"));
            assert.equal((await daemon.nodes()).length, 1);
            assert.ok(!daemon.log.includes("s3cret") && !accepted.log.includes("s3cret"));
        }),
    );
});

describe("a nats-server", () => {
    it(
        "registers with its interest and load, and joins the cluster",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            const server = await cluster.natsServer({ name: "stock" });
            await cluster.node();
            await cluster.node();
            await cluster.isMeshed();
            const entry = await until(async () => (await daemon.nodes()).find(({ name }) => name === server.name));
            assert.equal(entry.kind, "nats-server");
            const client = await nats.connect({ servers: server.url });
            client.subscribe("orders.*.paid", { callback: () => {}, queue: "clerks" });
            await client.flush();
            const found = await until(async () => {
                const { status, body } = await daemon.get("/lookup?subject=orders.eu.paid");
                return status === 200 && JSON.parse(body);
            });
            assert.deepEqual(
                found.nodes.map(({ name }) => name),
                ["stock"],
            );
            assert.deepEqual(found.nodes[0].interest, [
                { subject: "orders.*.paid", plain: false, queues: [{ name: "clerks", members: 1 }] },
            ]);
            await until(
                async () => (await daemon.nodes()).every(({ load }) => load !== null),
                "the load of each is known",
            );
            await (await NumberedMessages.start(cluster.nodes[1], server)).stop();
            await client.close();
            await until(async () => (await daemon.get("/lookup?subject=orders.eu.paid")).status === 404);
        }),
    );

    it(
        "finds another nats-server through the daemon",
        withCluster(async (cluster) => {
            const daemon = await cluster.daemon();
            await cluster.natsServer();
            await cluster.natsServer();
            await cluster.isMeshed();
            await until(async () => (await daemon.nodes()).length === 2);
        }),
    );
});
