"use strict";
// The options last_value and work_queues apply to accounts that a node loads while it runs.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connectLine, natsClient, until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator.js");
const { accountWithUsers, login, operatorServer } = require("../../support/js/resolvers.js");

const RULES = `last_value: ["prices.>", { subject: "online.*", presence: true, grace: "10ms" }]
    work_queues: [{ subject: "jobs.>", group: workers, max_wait: 5m }]`;

// Returns two nodes with a route, and two accounts that neither has loaded.
async function twoNodes(t) {
    const operator = await Operator.create();
    const accounts = [await accountWithUsers(operator, "shop"), await accountWithUsers(operator, "bank")];
    const options = { resolver: "MEMORY", preload: operator.accounts, text: RULES, isEmpty: true };
    const first = await operatorServer(t, operator, { ...options, routes: [] });
    const second = await operatorServer(t, operator, { ...options, routes: [first] });
    for (const node of [first, second]) await node.logs(/cluster\.joined/);
    return { accounts, first, second };
}

// Returns a list that grows with each message. Responds to jobs.
function collect(nc, subject, queue) {
    const heard = [];
    nc.subscribe(subject, {
        queue,
        callback: (_, message) => {
            heard.push(`${message.subject} ${Buffer.from(message.data)}`);
            if (queue) message.respond();
        },
    });
    return heard;
}

it("a node that loads an account later gets the last values of that account, and learns when they end", async (t) => {
    const { accounts, first, second } = await twoNodes(t);
    for (const account of accounts) {
        const writer = await login(t, first, account.ann);
        for (const subject of ["prices.tea", "online.ann"]) writer.publish(subject, Buffer.from(account.name));
        await writer.flush();
        const reader = await login(t, second, account.bob);
        const [prices, online] = [collect(reader, "prices.>"), collect(reader, "online.*")];
        await until(() => prices.length > 0 && online.length > 0, "the values arrive");
        await writer.close();
        await until(() => online.length > 1, "the value ends with its client");
        assert.deepEqual(
            [prices, online],
            [[`prices.tea ${account.name}`], [`online.ann ${account.name}`, "online.ann "]],
        );
    }
});

it("a job that follows the first CONNECT of an account at once waits for a worker of that account", async (t) => {
    const { accounts, first, second } = await twoNodes(t);
    for (const account of accounts) {
        const client = natsClient(first.port);
        t.after(() => client.destroy());
        const { nonce } = await until(() => client.info, "INFO arrives");
        await client.ask(`${connectLine(account.ann.login(nonce))}PUB jobs.a 4\r\n${account.name}\r\n`);
    }
    for (const account of accounts) {
        const jobs = collect(await login(t, second, account.bob), "jobs.>", "workers");
        await until(() => jobs.length > 0, "the job arrives");
        assert.deepEqual(jobs, [`jobs.a ${account.name}`]);
    }
});

it("jobs survive the stop of the only node that has loaded their account", async (t) => {
    const {
        accounts: [shop],
        first,
        second,
    } = await twoNodes(t);
    const publisher = await login(t, first, shop.ann);
    publisher.publish("jobs.a", Buffer.from("1"));
    await publisher.flush();
    await first.stop();
    const jobs = collect(await login(t, second, shop.bob), "jobs.>", "workers");
    await until(() => jobs.length > 0, "the job arrives");
    assert.deepEqual(jobs, ["jobs.a 1"]);
});

it("a node takes over the queue of a crashed node although no client of that account has used it", async (t) => {
    const {
        accounts: [shop],
        first,
        second,
    } = await twoNodes(t);
    const queue = async () => (await second.page("queuez")).queues.find(({ account }) => account === shop.public);
    collect(await login(t, first, shop.ann), "jobs.>", "workers");
    await until(queue, "the second node has the queue");
    await first.kill();
    await until(async () => (await queue()).is_owner, "it owns the queue");
});

it("a job for an imported service waits only in the queue of the exporter", async (t) => {
    const operator = await Operator.create();
    const service = { subject: "jobs.shop", type: "service" };
    const shop = await accountWithUsers(operator, "shop", { exports: [service] });
    const bank = await accountWithUsers(operator, "bank", { imports: [{ ...service, account: shop.public }] });
    const options = { resolver: "MEMORY", preload: operator.accounts, text: RULES, isEmpty: true };
    const first = await operatorServer(t, operator, { ...options, routes: [] });
    const second = await operatorServer(t, operator, { ...options, routes: [first] });
    const callers = [await login(t, first, bank.ann), await login(t, second, bank.ann)];
    const markers = collect(callers[0], "jobs.marker", "workers");
    for (const nc of callers) {
        for (const name of ["shop", "own", "marker"]) nc.publish(`jobs.${name}`);
    }
    await until(() => markers.length === 2, "the owner has all jobs");

    const own = collect(await login(t, first, bank.bob), "jobs.>", "workers");
    const exported = collect(await login(t, first, shop.bob), "jobs.>", "workers");
    await until(() => own.length >= 2 && exported.length === 2, "the jobs arrive");
    assert.deepEqual(own, ["jobs.own ", "jobs.own "]);
    callers[0].publish("jobs.shop");
    await until(() => own.length === 3 && exported.length === 3, "both accounts have a worker for it");
});

it("the node warns of a work queue whose subject an account imports as a stream", async (t) => {
    const operator = await Operator.create();
    const stream = { subject: "jobs.>", type: "stream" };
    const shop = await accountWithUsers(operator, "shop", { exports: [stream] });
    const bank = await accountWithUsers(operator, "bank", { imports: [{ ...stream, account: shop.public }] });
    const node = await operatorServer(t, operator, {
        resolver: "MEMORY",
        preload: operator.accounts,
        text: RULES,
        isEmpty: true,
    });
    await login(t, node, bank.ann);
    await node.logs(new RegExp(`work_queue.imported_stream account=${bank.public}`));
});
