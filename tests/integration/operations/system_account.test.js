"use strict";
// Requests and events in the system account, as the tools of NATS use them, on one node without a cluster.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { connect, createInbox, StringCodec } = require("nats");
const { TIMEOUT_MS, isReference, newFolder, startServer, until } = require("../../support/harness");
const { commands, ask: askAsTool } = require("../../support/js/nats_requests.js");
const tools = require("../../support/js/tools.js");

const { name, whole, time, text, maybe } = tools.types;
const codec = StringCodec();
const folder = newFolder();
const file = path.join(folder, "node.conf");
const configuration = (payload) => `server_name: east-1
max_payload: ${payload}
accounts {
  SHOP { users: [ { user: ann, password: ann }, { user: bob, password: bob, permissions: { publish: ["$SYS.REQ.>"], subscribe: "_INBOX.>" } } ]
         exports: [ { stream: "news.>" } ], mappings: { old: new } }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS
`;

describe("system account", () => {
    const connections = [];
    let node, sys, ann, id;

    const login = async (user, more = {}) => {
        const nc = await connect({ servers: node.address, user, pass: user, ...more });
        connections.push(nc);
        return nc;
    };
    const ask = async (nc, subject, options) =>
        JSON.parse(
            codec.decode(
                (
                    await nc.request(subject, codec.encode(options === undefined ? "" : JSON.stringify(options)), {
                        timeout: TIMEOUT_MS,
                    })
                ).data,
            ),
        );
    const hasNoResponders = (nc, subject) => assert.rejects(ask(nc, subject), { code: "503" });
    // Collects the events of <subject>; next() waits for one that fits.
    const watch = async (subject) => {
        const events = sys.subscribe(subject)[Symbol.asyncIterator]();
        await sys.flush();
        return async (fits) => {
            for (;;) {
                const message = (await events.next()).value;
                const event = JSON.parse(codec.decode(message.data));
                if (fits(event)) return { subject: message.subject, event };
            }
        };
    };

    before(async () => {
        fs.writeFileSync(file, configuration(1000));
        node = await startServer({ args: ["-c", file] });
        sys = await login("sys");
        ann = await login("ann", { name: "ann-app" });
        id = sys.info.server_id;
        ann.subscribe("news.*");
        await ann.flush();
    });
    after(async () => {
        await Promise.all(connections.map((nc) => nc.close()));
        await node.stop();
    });

    for (const { command, requests } of commands) {
        it(command, async () => {
            const nc = command.startsWith("nats account") ? ann : sys;
            const place = { server: "east-1", id, account: "SHOP", homes: ["east-1"], servers: ["east-1"] };
            for (const request of requests)
                for (const answer of Object.values(await askAsTool(nc, request, place)))
                    tools.checkAnswer(request.subject, answer);
        });
    }

    it("nats account info: a second INFO names the account", async () => {
        await until(() => sys.info.connect_info && ann.info.connect_info);
        assert.equal(sys.info.remote_account, "SYS");
        assert.equal(sys.info.acc_is_sys, true);
        assert.equal(ann.info.remote_account, "SHOP");
        assert.equal(ann.info.acc_is_sys, undefined);
    });

    it("STATSZ counts this server", async () => {
        assert.equal((await ask(sys, "$SYS.REQ.SERVER.PING")).statsz.active_servers, 1);
    });

    it("numbers of answers rise", async () => {
        const numbers = [];
        for (let i = 0; i < 3; i++) numbers.push((await ask(sys, "$SYS.REQ.SERVER.PING.VARZ")).server.seq);
        assert.ok(numbers[0] < numbers[1] && numbers[1] < numbers[2], String(numbers));
    });

    it("only servers that match the filter answer", async () => {
        const inbox = createInbox();
        const answers = sys.subscribe(inbox);
        for (const filter of [
            { server_name: "east", exact_match: true },
            { server_name: "west" },
            { cluster: "none" },
            { tags: ["x"] },
            { domain: "hub" },
        ])
            sys.publish("$SYS.REQ.SERVER.PING.VARZ", codec.encode(JSON.stringify(filter)), { reply: inbox });
        sys.publish("$SYS.REQ.SERVER.PING.VARZ", codec.encode('{"server_name":"east-1","exact_match":true}'), {
            reply: inbox,
        });
        for await (const answer of answers) {
            assert.equal(JSON.parse(codec.decode(answer.data)).data.server_name, "east-1");
            break;
        }
        assert.equal(answers.getProcessed(), 1);
    });

    it("unknown requests have no responders", async () => {
        await hasNoResponders(sys, "$SYS.REQ.SERVER.PING.NOTHING");
        await hasNoResponders(sys, `$SYS.REQ.SERVER.N${"A".repeat(55)}.VARZ`);
    });

    it("connections can be filtered, and read page by page", async () => {
        const connz = async (options) => (await ask(sys, "$SYS.REQ.SERVER.PING.CONNZ", options)).data;
        assert.deepEqual(
            (await connz({ user: "ann" })).connections.map((one) => one.name),
            ["ann-app"],
        );
        assert.equal((await connz({ acc: "SHOP", filter_subject: "news.*" })).num_connections, 1);
        assert.equal((await connz({ acc: "SHOP", filter_subject: "orders" })).num_connections, 0);
        const first = await connz({ limit: 1 });
        const second = await connz({ limit: 1, offset: 1 });
        assert.equal(first.total, 2);
        assert.notEqual(first.connections[0].cid, second.connections[0].cid);
        assert.equal((await ask(sys, "$SYS.REQ.SERVER.PING.CONNZ", { sort: "nonsense" })).error.code, 500);
        assert.equal((await ask(sys, "$SYS.REQ.SERVER.PING.CONNZ", { state: "open" })).error.code, 400);
    });

    it("answers about one account", async () => {
        const about = async (what, options) => await ask(sys, `$SYS.REQ.ACCOUNT.SHOP.${what}`, options);
        tools.check((await about("CONNZ")).data, tools.connz());
        tools.check((await about("SUBSZ")).data, {
            total: whole,
            subscriptions_list: tools.types.listOf({ subject: name }),
        });
        tools.check((await about("INFO")).data, tools.accountDetail);
        tools.check((await about("STATZ")).data, { account_statz: tools.types.listOf(tools.accountStat) });
        tools.check(await about("CONNS"), {
            ...tools.accountStat,
            type: name,
            id: name,
            timestamp: time,
            server: tools.server,
        });
        const all = await ask(sys, "$SYS.REQ.ACCOUNT.PING.STATZ", { accounts: null, include_unused: true });
        assert.ok(all.data.account_statz.some((one) => one.acc === "SHOP" && one.conns === 1));
    });

    it("clients of other accounts learn about themselves only", async () => {
        const bob = await login("bob");
        const { data } = await ask(bob, "$SYS.REQ.USER.INFO");
        assert.equal(data.user, "bob");
        assert.equal(data.account, "SHOP");
        assert.deepEqual(data.permissions.publish, { allow: ["$SYS.REQ.>"] });
        for (const subject of ["$SYS.REQ.SERVER.PING.CONNZ", "$SYS.REQ.ACCOUNT.PING.CONNZ"]) {
            const { connections: seen } = (await ask(bob, subject, { acc: "SYS", auth: true })).data;
            assert.deepEqual(seen.map((one) => one.authorized_user).sort(), ["ann", "bob"]);
        }
        assert.equal((await ask(bob, "$SYS.REQ.ACCOUNT.PING.STATZ")).data.account_statz[0].acc, "SHOP");
        await hasNoResponders(bob, "$SYS.REQ.SERVER.PING");
        await hasNoResponders(bob, `$SYS.REQ.SERVER.${id}.VARZ`);
        await hasNoResponders(bob, "$SYS.REQ.ACCOUNT.SYS.CONNZ");
        await bob.close();
    });

    it("failed logins belong to no account", { skip: isReference }, async () => {
        const isListed = async (subject) =>
            (await ask(sys, subject, { state: 1 })).data.connections.some((one) => one.name === "typo");
        await assert.rejects(login("ann", { pass: "wrong", name: "typo" }));
        await until(() => isListed("$SYS.REQ.SERVER.PING.CONNZ"), "the connection is closed");
        assert.equal(await isListed("$SYS.REQ.ACCOUNT.$G.CONNZ"), false);
    });

    it("nats events: a client connects, is kicked, and reconnects", async () => {
        const connects = await watch("$SYS.ACCOUNT.*.CONNECT");
        const disconnects = await watch("$SYS.ACCOUNT.*.DISCONNECT");
        const isEve = ({ client }) => client.name === "eve-app";
        const client = {
            start: time,
            host: text,
            id: whole,
            acc: name,
            user: maybe(text),
            name,
            lang: name,
            ver: name,
            kind: name,
            client_type: name,
        };
        const eve = await login("ann", { name: "eve-app", reconnectTimeWait: 10 });
        const connected = await connects(isEve);
        tools.check(connected.event, { type: name, id: name, timestamp: time, server: tools.server, client });
        assert.equal(connected.subject, "$SYS.ACCOUNT.SHOP.CONNECT");
        const kicked = await ask(sys, `$SYS.REQ.SERVER.${id}.KICK`, { cid: eve.info.client_id });
        assert.equal(kicked.error, undefined);
        const { event } = await disconnects(isEve);
        tools.check(event, {
            type: name,
            client,
            sent: { msgs: whole, bytes: whole },
            received: { msgs: whole, bytes: whole },
        });
        assert.equal(event.reason, "Kicked");
        assert.notEqual((await connects(isEve)).event.client.id, connected.event.client.id);
        await eve.close();
        assert.match(
            (await ask(sys, `$SYS.REQ.SERVER.${id}.KICK`, { cid: 999_999 })).error.description,
            /no such client/,
        );
    });

    it("nats events: a login is refused", async () => {
        const refusals = await watch("$SYS.SERVER.*.CLIENT.AUTH.ERR");
        await assert.rejects(connect({ servers: node.address, user: "ann", pass: "wrong-secret", reconnect: false }));
        const { event } = await refusals(() => true);
        assert.equal(event.client.user, "ann");
        assert.equal(event.reason, "Authentication Failure");
        assert.doesNotMatch(JSON.stringify(event), /wrong-secret/);
    });

    it("nats server watch accounts: connections of each account", async () => {
        const counts = await watch("$SYS.ACCOUNT.*.SERVER.CONNS");
        const more = await login("ann");
        const { event } = await counts((one) => one.acc === "SHOP" && one.conns === 2);
        tools.check(event, { ...tools.accountStat, server: tools.server });
        await more.close();
        await counts((one) => one.acc === "SHOP" && one.conns === 1);
    });

    it("nats server config reload", async () => {
        fs.writeFileSync(file, configuration(2000));
        const answer = await ask(sys, `$SYS.REQ.SERVER.${id}.RELOAD`);
        assert.equal(answer.error, undefined);
        const loaded = (await ask(sys, "$SYS.REQ.SERVER.PING.VARZ")).data;
        assert.equal(loaded.max_payload, 2000);
        assert.equal((await ask(sys, `$SYS.REQ.SERVER.${id}.RELOAD`)).error, undefined);
        const again = (await ask(sys, "$SYS.REQ.SERVER.PING.VARZ")).data;
        assert.ok(again.config_load_time > loaded.config_load_time, "also without a change");
        fs.writeFileSync(file, "nonsense {");
        assert.equal((await ask(sys, `$SYS.REQ.SERVER.${id}.RELOAD`)).error.code, 500);
        assert.equal((await ask(sys, "$SYS.REQ.SERVER.PING.VARZ")).data.max_payload, 2000);
    });

    it("one client is asked to use another server", async () => {
        const status = ann.status()[Symbol.asyncIterator]();
        const isAsked = (async () => {
            for (;;) if ((await status.next()).value.type === "ldm") return;
        })();
        const answer = await ask(sys, `$SYS.REQ.SERVER.${id}.LDM`, { cid: ann.info.client_id });
        assert.equal(answer.error, undefined);
        await isAsked;
        await ann.flush();
    });

    it("many requests at once are all answered", { skip: isReference }, async () => {
        const answers = await Promise.all(Array.from({ length: 500 }, () => ask(sys, "$SYS.REQ.SERVER.PING.IDZ")));
        assert.ok(answers.every((answer) => answer.id === id));
    });
});
