"use strict";
// A natter-node and a nats-server in one cluster: both answer the requests of tools, and count the clients of an
// account together. NATTER_NATS_SERVER is the path of the nats-server.

const { describe, it, before, after } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { connect, createInbox, StringCodec } = require("nats");
const { freePort, newFolder, onFreePorts, startServer, until } = require("../../support/harness");
const { commands, ask: askAsTool } = require("../../support/js/nats_requests.js");
const tools = require("../../support/js/tools.js");

const DEADLINE_MS = 45_000;
const codec = StringCodec();
const program = process.env.NATTER_NATS_SERVER;
const minor = Number(/v2\.(\d+)/.exec(execFileSync(program, ["--version"]).toString())[1]);
const folder = newFolder();
const configuration = (name, listen, others) => `server_name: ${name}
accounts {
  SHOP { users: [ { user: ann, password: ann } ] }
  FEW { users: [ { user: eve, password: eve } ], limits: { max_connections: 2 } }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS
cluster { name: mixed, listen: "127.0.0.1:${listen}", routes: [ "nats-route://127.0.0.1:${others}" ] }
`;

describe(`system account with nats-server 2.${minor}`, () => {
    const connections = [];
    let natter, nats, sys, ann;

    const login = async (server, user) => {
        const nc = await connect({
            servers: server.address,
            user,
            pass: user,
            reconnect: false,
            ignoreClusterUpdates: true,
        });
        connections.push(nc);
        return nc;
    };
    // The server may still count a client that has just left.
    const loginSoon = (server, user) => until(() => login(server, user), `${user} is accepted`);
    const isRefused = async (server, user) => {
        try {
            await (await login(server, user)).close();
            return false;
        } catch {
            return true;
        }
    };
    // Returns the first <count> answers, by the name of the server.
    const askAll = async (nc, subject, options, count = 2) => {
        const inbox = createInbox();
        const answers = nc.subscribe(inbox, { max: count });
        const late = setTimeout(() => answers.unsubscribe(), DEADLINE_MS);
        const found = {};
        nc.publish(subject, codec.encode(options === undefined ? "" : JSON.stringify(options)), { reply: inbox });
        for await (const message of answers) {
            const answer = JSON.parse(codec.decode(message.data));
            found[(answer.server ?? answer).name] = answer;
        }
        clearTimeout(late);
        return found;
    };
    const activeServers = async (nc) =>
        Object.values(await askAll(nc, "$SYS.REQ.SERVER.PING")).map((answer) => answer.statsz.active_servers);

    before(async () => {
        await onFreePorts(async () => {
            const ports = [await freePort(), await freePort()];
            for (const [i, name] of ["natter", "nats"].entries())
                fs.writeFileSync(path.join(folder, name), configuration(name, ports[i], ports[1 - i]));
            nats = await startServer({ args: ["-c", path.join(folder, "nats")], program });
            natter = await startServer({ args: ["-c", path.join(folder, "natter")] });
        });
        sys = { natter: await login(natter, "sys"), nats: await login(nats, "sys") };
        ann = { natter: await login(natter, "ann"), nats: await login(nats, "ann") };
        // the servers know each other, and the interest in replies arrives
        await until(async () => String(await activeServers(sys.nats)) === "2,2", "the servers find each other");
        await until(async () => String(await activeServers(sys.natter)) === "2,2", "the servers find each other");
    });
    after(async () => {
        await Promise.all(connections.map((nc) => nc.close()));
        await natter.stop();
        await nats.stop();
    });

    for (const { command, requests } of commands) {
        // After a reload, nats-server 2.15 loses what other servers answer to clients of ordinary accounts.
        for (const name of command.includes("reload") ? ["natter"] : ["natter", "nats"]) {
            it(`both answer ${command}, sent to ${name}`, async () => {
                const place = {
                    server: name,
                    id: sys[name].info.server_id,
                    account: "SHOP",
                    homes: ["natter", "nats"],
                    servers: ["natter", "nats"],
                };
                const nc = command.startsWith("nats account") ? ann[name] : sys[name];
                for (const request of requests.filter(({ subject }) => tools.isKnown(subject, minor)))
                    for (const answer of Object.values(await askAsTool(nc, request, place)))
                        tools.checkAnswer(request.subject, answer);
            });
        }
    }

    it("one server is asked through the other", async () => {
        for (const [asks, answers] of [
            [sys.nats, sys.natter],
            [sys.natter, sys.nats],
        ]) {
            const message = await asks.request(`$SYS.REQ.SERVER.${answers.info.server_id}.VARZ`, undefined, {
                timeout: DEADLINE_MS,
            });
            assert.equal(JSON.parse(codec.decode(message.data)).data.server_id, answers.info.server_id);
        }
    });

    it("an account sees its clients on both servers", async () => {
        for (const nc of Object.values(ann)) {
            const answers = await until(async () => {
                const found = await askAll(nc, "$SYS.REQ.ACCOUNT.PING.CONNZ", {});
                return Object.keys(found).length === 2 && found;
            }, "both servers answer");
            for (const answer of Object.values(answers)) assert.equal(answer.data.num_connections, 1);
        }
    });

    it("max_connections holds for both servers together", async () => {
        const first = await loginSoon(natter, "eve");
        const second = await loginSoon(nats, "eve");
        for (const server of [natter, nats]) await until(() => isRefused(server, "eve"), "a third client is refused");
        await first.close();
        await until(async () => !(await isRefused(nats, "eve")), "nats-server notices that a client has left");
        await second.close();
        await until(async () => !(await isRefused(natter, "eve")), "natter notices that a client has left");
    });

    it("a new natter-node knows the clients of nats-server", async () => {
        await loginSoon(nats, "eve");
        await loginSoon(nats, "eve");
        const { port } = natter;
        await natter.stop();
        natter = await startServer({ port, args: ["-c", path.join(folder, "natter")] });
        await until(() => isRefused(natter, "eve"), "a third client is refused");
    });

    it("clients of a lost server do not count", async () => {
        await until(() => isRefused(natter, "eve"), "a third client is refused");
        await nats.kill();
        await until(async () => !(await isRefused(natter, "eve")), "natter accepts a client");
        nats.stop = async () => {};
    });
});
