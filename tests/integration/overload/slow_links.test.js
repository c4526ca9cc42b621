"use strict";
// Routes and leaf connections with a backlog of many seconds: shutdown, PINGs, interest, confirmations, and the
// remedies in "Bulk transfers and slow links" of docs/reference/cluster.md.
//
// In each test, a bulk transfer goes from the node "near" to the node "far". The tests mostly wait for their links, so
// they all run at once.

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const { wsconnect } = require("@nats-io/nats-core");
const { connect } = require("@nats-io/transport-node");
const { TIMEOUT_MS, clusterBlock, joinRaw, pause, startNode, until } = require("../../support/harness");
const { times } = require("../../support/js/memory.js");
const { limitRate, prepareLoopback } = require("./rate_limit.js");

const LINK_BYTES_PER_SEC = 500_000;
const MESSAGE_BYTES = 10_000;
const MESSAGES_PER_SEC = LINK_BYTES_PER_SEC / MESSAGE_BYTES;
const PUBLISH_INTERVAL_MS = 250;

const ROUTE = "a route";
const TO_HUB = "a leaf node's connection to its hub";
const TO_LEAF = "a hub's connection to its leaf node";

prepareLoopback();

// --- nodes and clients

const WEBSOCKET = 'no_tls: true, http: true, ping_interval: "10m"';
const startWith = (t, options, args) => startNode(options, WEBSOCKET, { killAfter: t, args });

// Returns the entry of the node's only link in /routez or /leafz.
const linkOf = async (node, kind) =>
    kind === ROUTE ? (await node.page("routez")).routes[0] : (await node.page("leafz")).leafs[0];

// Starts two nodes with a slow link of <kind>. <linkOptions> go into their "cluster" or "leafnodes" blocks.
async function startPair(t, kind, options = "", linkOptions = "") {
    const accepting = (node) =>
        kind === ROUTE
            ? clusterBlock(node, [], linkOptions)
            : `leafnodes { listen: "127.0.0.1:${node.leafPort}"\n${linkOptions} }`;
    const first = await startWith(t, (node) => `${options}\n${accepting(node)}`);
    const dialling = (node) =>
        kind === ROUTE
            ? clusterBlock(node, [first.routePort], linkOptions)
            : `leafnodes { remotes: [ { url: "nats-leaf://127.0.0.1:${first.leafPort}" } ]\n${linkOptions} }`;
    const second = await startWith(t, (node) => `${options}\n${dialling(node)}`);
    for (const node of [first, second])
        await until(async () => (await linkOf(node, kind)) && (await node.fetch("readyz")).ok, "the nodes are linked");

    const port = kind === ROUTE ? "routePort" : "leafPort";
    const liftLimit = limitRate(first[port], second[port], LINK_BYTES_PER_SEC);
    const [near, far] = kind === TO_HUB ? [second, first] : [first, second];
    return { near, far, liftLimit };
}

async function client(t, node, user) {
    const nc = await connect({ servers: node.address, user, pass: user, reconnect: false, timeout: TIMEOUT_MS });
    t.after(() => nc.close());
    return nc;
}

// A node's short ping_interval does not apply to this client, which could not answer in time on a busy machine.
async function webSocketClient(t, node) {
    const servers = `ws://127.0.0.1:${node.websocketPort}`;
    const nc = await wsconnect({ servers, reconnect: false, timeout: TIMEOUT_MS });
    t.after(() => nc.close());
    return nc;
}

const subscribe = (nc, subject, onMessage, queue) =>
    nc.subscribe(subject, { queue, callback: (error, message) => error || onMessage(message) });

// Waits until a new subscription of <subscriber> gets messages from <publisher>. Its earlier ones then do so too.
async function awaitInterest(publisher, subscriber) {
    const subject = `probe.${Math.random()}`;
    let hasArrived = false;
    subscribe(subscriber, subject, () => {
        hasArrived = true;
    });
    await until(() => {
        publisher.publish(subject);
        return hasArrived;
    }, "the new subscription gets a message");
}

// Prepares a transfer that occupies the link for <seconds>. <received> has the numbers of the messages that arrived.
async function prepareBulk(t, { near, far }, seconds, user, open = client) {
    const [publisher, subscriber] = [await open(t, near, user), await open(t, far, user)];
    const count = seconds * MESSAGES_PER_SEC;
    const received = [];
    subscribe(subscriber, "bulk", (message) => received.push(parseInt(message.string(), 10)));
    await awaitInterest(publisher, subscriber);
    return {
        publisher,
        subscriber,
        count,
        received,
        isComplete: () => received.length >= count,
        // The promise resolves when the near node has read all messages.
        send() {
            for (let i = 0; i < count; i++) publisher.publish("bulk", String(i).padEnd(MESSAGE_BYTES));
            return publisher.flush();
        },
        async assertArrives() {
            await until(this.isComplete).catch(() => {});
            assert.equal(received.length, count, `${received.length} of ${count} arrived\n${near.log}\n${far.log}`);
            assert.deepEqual(
                received,
                times(count, (i) => i),
            );
        },
    };
}

// Returns the response's status.
async function post(node, subject, body) {
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}/publish/${subject}`, { method: "POST", body });
    await response.text();
    return response.status;
}

// Summarizes <values> for a diagnostic, such as "3 x 202, 1 x 204".
const tally = (values) =>
    [...new Set(values)]
        .sort()
        .map((value) => `${values.filter((other) => other === value).length} x ${value}`)
        .join(", ");

// --- shutdown

function shutdownTests(kind) {
    it(`a draining node writes the whole backlog of ${kind}`, async (t) => {
        const pair = await startPair(t, kind, 'drain_timeout: "2m"');
        const bulk = await prepareBulk(t, pair, 20); // far longer than an ordinary shutdown waits
        // With a subscriber that keeps up, no version of natter makes the publisher wait for the link.
        subscribe(bulk.publisher, "bulk", () => {});
        await bulk.send();
        await bulk.publisher.close();
        // Input for a closed socket would reset it, with the rest of its output.
        const chatter = setInterval(() => subscribe(bulk.subscriber, `new.${Math.random()}`, () => {}), 100);
        await pair.near
            .stop()
            .then(() => bulk.assertArrives())
            .finally(() => clearInterval(chatter));
    });

    it(`a draining node does not wait for drain_timeout if ${kind} has stopped`, async (t) => {
        // No other timeout may close the link.
        const options = 'drain_timeout: "10m", write_deadline: "10m"';
        const pair = await startPair(t, kind, options, kind === ROUTE ? 'ping_interval: "10m"' : "");
        const bulk = await prepareBulk(t, pair, 30);
        await bulk.send();
        await bulk.publisher.close();
        pair.far.signal("SIGSTOP");
        await pair.near.stop(); // fails after TIMEOUT_MS
    });
}

function slowClientTest() {
    it("a stopping node flushes the output of a client on a slow connection", async (t) => {
        const node = await startWith(t, "");
        const publisher = await client(t, node);
        const reader = await joinRaw(node.port, {}, "SUB bulk 1\r\n");
        t.after(() => reader.destroy());
        limitRate(reader.localPort, 1, LINK_BYTES_PER_SEC); // nothing uses port 1
        for (let i = 0; i < 2 * MESSAGES_PER_SEC; i++) publisher.publish("bulk", "x".repeat(MESSAGE_BYTES));
        publisher.publish("bulk", "last");
        await publisher.flush();
        const chatter = setInterval(() => reader.post("PUB elsewhere 0\r\n\r\n"), 100);
        await Promise.all([node.stop(), reader.closes()]).finally(() => clearInterval(chatter));
        assert.ok(reader.text.includes("\r\nlast\r\n"), `only ${reader.text.length} bytes arrived`);
    });
}

// --- PINGs and interest

function keepaliveTest(kind) {
    it(`${kind} survives a backlog with ping_interval: 1s, and passes on new subscriptions`, async (t) => {
        const pair = await startPair(t, kind, "ping_interval: 1s", kind === ROUTE ? "ping_interval: 1s" : "");
        const portOfLink = async (node) => (await linkOf(node, kind))?.port;
        const linkPorts = () => Promise.all([pair.near, pair.far].map(portOfLink));
        const bulk = await prepareBulk(t, pair, 12, undefined, webSocketClient);
        const portsBefore = await linkPorts();
        await bulk.send();

        const heard = [];
        subscribe(bulk.publisher, "to.near", ({ subject }) => heard.push(subject));
        subscribe(bulk.subscriber, "to.far", ({ subject }) => heard.push(subject));
        await bulk.assertArrives();

        await awaitInterest(bulk.subscriber, bulk.publisher);
        bulk.subscriber.publish("to.near");
        bulk.publisher.publish("to.far");
        await until(() => heard.length === 2);
        assert.deepEqual(heard.sort(), ["to.far", "to.near"]);
        assert.ok(portsBefore.every(Boolean));
        assert.deepEqual(await linkPorts(), portsBefore, "the link has reconnected");
    });
}

// --- message history

// Reads "news" over a resumable connection. <events> gets the payloads, and "gap" for each gap.
async function resumableReader(t, node) {
    const events = [];
    let [nc, position] = [undefined, "$SYS.CATCH_UP"];
    async function reconnect() {
        await nc?.close();
        nc = await client(t, node);
        const onMessage = (message) => {
            position = message.reply || position;
            if (message.subject === "news" || message.string() === "gap") events.push(message.string());
        };
        subscribe(nc, position, onMessage);
        subscribe(nc, "news", onMessage);
        await nc.flush();
    }
    await reconnect();
    return { events, reconnect };
}

async function storedNews(node) {
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}/subscribe?subject=news&until=now&last=1000`);
    return (await response.text())
        .split("\n")
        .filter(Boolean)
        .map((line) => JSON.parse(line).data);
}

// The backlog delays either the messages or their acknowledgements, depending on the publisher's side.
function historyTest(from, to) {
    it(`confirmed history messages from the ${from} node arrive once and in order despite a backlog`, async (t) => {
        const pair = await startPair(t, ROUTE, "last_value: [ { subject: news, history: 1000 } ]");
        const [steady, resuming] = [await resumableReader(t, pair[to]), await resumableReader(t, pair[to])];
        const bulk = await prepareBulk(t, pair, 10);
        const [sent, statuses] = [[], []];
        async function publish() {
            const text = String(sent.length);
            sent.push(text);
            const status = await post(pair[from], "news", text);
            statuses.push(status);
            assert.ok(status === 202 || status === 204, `status ${status}`);
            if (status === 204) assert.ok((await storedNews(pair[to])).includes(text), `${text} is not replicated`);
        }

        await publish();
        await bulk.send();
        for (const end = Date.now() + TIMEOUT_MS; !bulk.isComplete() && Date.now() < end;) {
            await publish();
            await (sent.length % 8 === 0 ? resuming.reconnect() : pause(PUBLISH_INTERVAL_MS));
        }
        await bulk.assertArrives();
        await publish();

        for (const { events } of [steady, resuming]) {
            await until(() => sent.every((text) => events.includes(text)) || events.includes("gap")).catch(() => {});
            // After a gap, messages may be missing or repeat.
            const gapAt = events.indexOf("gap");
            if (gapAt < 0) assert.deepEqual(events, sent);
            else assert.deepEqual(events.slice(0, gapAt), sent.slice(0, gapAt));
            await until(() => events.includes(sent.at(-1)));
        }
        assert.deepEqual(
            (await storedNews(pair[to])).filter((text) => sent.includes(text)),
            sent,
        );
        t.diagnostic(`${tally(statuses)}; gaps: ${[steady, resuming].map(({ events }) => events.includes("gap"))}`);
    });
}

// --- work queues

const QUEUE_COUNT = 32; // a hash of the group chooses the owner, and each node must own two queues

async function ownedQueues(node) {
    const matches = (await node.metrics()).matchAll(/^natter_work_queue_owner\{.*subject="([^"]+)".*\} 1$/gm);
    return [...matches].map((match) => match[1]);
}

// Each way to submit a job returns "confirmed", "refused", or "unknown" if the job may or may not run.
const SUBMITTERS = {
    async post({ node }, subject, id) {
        const status = await post(node, subject, id);
        return { 204: "confirmed", 503: "refused", 504: "unknown" }[status] ?? `status ${status}`;
    },
    request: ({ nc }, subject, id) =>
        nc.request(subject, id, { timeout: TIMEOUT_MS }).then(
            (reply) => (reply.string() === id ? "confirmed" : `the reply to ${reply.string()}`),
            (error) => (/no responders/.test(error.message) ? "refused" : error.message),
        ),
};

// Submits jobs at both nodes, to four queues that have their owner and their worker on either side. With <mayExpire>,
// a confirmed job may become a dead letter instead of running.
function jobTest(name, ruleOptions, mayExpire = false) {
    it(`despite a backlog, confirmed jobs run once and refused ones never, ${name}`, async (t) => {
        const rules = times(QUEUE_COUNT, (i) => `{ subject: q${i}, group: q${i}, dead_letter: dead, ${ruleOptions} }`);
        const pair = await startPair(t, ROUTE, `work_queues: [ ${rules.join("\n")} ]`);
        const sides = [];
        for (const side of ["near", "far"]) sides.push({ side, node: pair[side], nc: await client(t, pair[side]) });
        await until(async () => {
            for (const side of sides) side.owned = await ownedQueues(side.node);
            const [near, far] = sides.map(({ owned }) => owned.length);
            return near >= 2 && far >= 2 && near + far === QUEUE_COUNT;
        }, "the nodes have shared out the queues");

        const [runs, deadLetters, queues] = [[], [], []];
        subscribe(sides[1].nc, "dead", (message) => deadLetters.push(message.string()));
        for (const owner of sides) {
            for (const worker of sides) {
                const subject = owner.owned.pop();
                queues.push({ subject, label: `owner=${owner.side} worker=${worker.side}` });
                subscribe(
                    await client(t, worker.node),
                    subject,
                    (job) => {
                        runs.push(job.string());
                        job.respond(job.data);
                    },
                    subject,
                );
            }
        }
        // A reply to these requests shows that earlier jobs have left the queues.
        const flushQueues = () =>
            Promise.all(
                queues.flatMap(({ subject }) =>
                    sides.map((side) =>
                        until(
                            async () => (await SUBMITTERS.request(side, subject, "flush")) === "confirmed",
                            `${subject} works`,
                        ),
                    ),
                ),
            );
        await flushQueues();

        const bulk = await prepareBulk(t, pair, 12); // longer than the 10 s that a POST waits for the owner
        await bulk.send();
        const submissions = [];
        for (let round = 0; !bulk.isComplete() && round < 30; round++) {
            for (const { subject, label } of queues) {
                for (const side of sides) {
                    for (const [way, submit] of Object.entries(SUBMITTERS)) {
                        const id = `${label} publisher=${side.side} ${way} ${round}`;
                        submissions.push(submit(side, subject, id).then((outcome) => ({ id, outcome })));
                    }
                }
            }
            await pause(2 * PUBLISH_INTERVAL_MS);
        }
        await bulk.assertArrives();
        const jobs = await Promise.all(submissions);
        await flushQueues();

        const countIn = (ids, id) => ids.filter((other) => other === id).length;
        const wrongJobs = () =>
            jobs
                .map((job) => ({ ...job, runs: countIn(runs, job.id), deadLetters: countIn(deadLetters, job.id) }))
                .filter(
                    (job) =>
                        job.runs + job.deadLetters > 1 ||
                        !{
                            confirmed: job.runs === 1 || (mayExpire && job.deadLetters === 1),
                            refused: job.runs === 0,
                            unknown: true,
                        }[job.outcome],
                );
        await until(() => wrongJobs().length === 0).catch(() => {});
        assert.deepEqual(wrongJobs(), []);
        t.diagnostic(`${name}: ${tally(jobs.map(({ outcome }) => outcome))}; ${deadLetters.length} dead letters`);
    });
}

// --- remedies

// Sends a request across the link once <bulk> is under way. Returns the share of the transfer that arrived before the
// reply, which is 1 without a remedy.
async function shareBeforeReply(bulk, requester) {
    const before = bulk.received.length;
    await until(() => bulk.received.length >= before + MESSAGES_PER_SEC / 2);
    await requester.request("service", "", { timeout: TIMEOUT_MS });
    return bulk.received.length / bulk.count;
}

// Starts a service at the far node, and returns a client at the near node that can reach it.
async function bystander(t, { near, far }, user) {
    const [requester, responder] = [await client(t, near, user), await client(t, far, user)];
    subscribe(responder, "service", (message) => message.respond());
    await awaitInterest(requester, responder);
    return requester;
}

function remedyTests() {
    it("a request overtakes the bulk transfer of a user with max_bytes_per_second", async (t) => {
        const limits = `limits { max_bytes_per_second: ${LINK_BYTES_PER_SEC / 2} }`;
        const pair = await startPair(
            t,
            ROUTE,
            `authorization { timeout: 45 }
            accounts { SHOP { users: [
            { user: bulk, password: bulk, ${limits} }, { user: web, password: web } ] } }`,
        );
        const [requester, bulk] = [await bystander(t, pair, "web"), await prepareBulk(t, pair, 7, "bulk")];
        const [share] = await Promise.all([shareBeforeReply(bulk, requester), bulk.send()]);
        assert.ok(share < 0.75, `the request waited for ${share} of the transfer`);
        await bulk.assertArrives();
    });

    it("a request overtakes the bulk transfer of another account on a route", async (t) => {
        const pair = await startPair(
            t,
            ROUTE,
            `authorization { timeout: 45 }
            accounts {
            BULK { users: [ { user: bulk, password: bulk } ] }, WEB { users: [ { user: web, password: web } ] } }`,
        );
        const [requester, bulk] = [await bystander(t, pair, "web"), await prepareBulk(t, pair, 20, "bulk")];
        await bulk.send();
        const share = await shareBeforeReply(bulk, requester);
        assert.ok(share < 0.5, `the request waited for ${share} of the transfer`);
        pair.liftLimit();
        await bulk.assertArrives();
    });

    for (const kind of [TO_HUB, TO_LEAF]) {
        it(`leafnodes.max_pending limits what a request waits for on ${kind}`, async (t) => {
            const pair = await startPair(t, kind, "", "max_pending: 1mb");
            const [requester, bulk] = [await bystander(t, pair), await prepareBulk(t, pair, 30)];
            await bulk.send();
            const share = await shareBeforeReply(bulk, requester);
            assert.ok(share < 0.5, `the request waited for ${share} of the transfer`);
            const { dropped_msgs: dropped } = await linkOf(pair.near, kind);
            await until(() => bulk.received.length + dropped === bulk.count, "each message arrives or is counted");
        });
    }

    it("a slow_subscribers rule keeps a slow reader from limiting a feed", async (t) => {
        // With several shards, stalled_clients would also count the pauses in which one shard waits for another.
        const node = await startWith(
            t,
            `max_pending: 4mb
            slow_subscribers: [ { subject: with_rule, drop: oldest, max_pending: 3500kb } ]`,
            ["--shards", 1],
        );
        const publisher = await client(t, node);
        const pauses = async () => (await node.page("varz")).stalled_clients;
        async function feedSlowReader(subject) {
            const reader = await joinRaw(node.port, {}, `SUB ${subject} 1\r\n`);
            t.after(() => reader.destroy());
            const liftLimit = limitRate(reader.localPort, 1, LINK_BYTES_PER_SEC); // nothing uses port 1
            for (let i = 0; i < 1500; i++) publisher.publish(subject, "x".repeat(MESSAGE_BYTES));
            publisher.publish(subject, "last");
            await publisher.flush();
            liftLimit();
            return reader;
        }

        const reader = await feedSlowReader("with_rule");
        assert.equal(await pauses(), 0);
        await until(() => reader.text.endsWith("last\r\n"));

        await feedSlowReader("without_rule");
        assert.ok((await pauses()) > 0, "this feed is not limited without the rule either");
    });
}

describe("slow links", { concurrency: true }, () => {
    for (const kind of [ROUTE, TO_HUB, TO_LEAF]) {
        shutdownTests(kind);
        keepaliveTest(kind);
    }
    slowClientTest();
    historyTest("near", "far");
    historyTest("far", "near");
    jobTest("in a roomy queue", "max_wait: 5m");
    jobTest("in a queue that fills up", "max_wait: 5m, max_pending: 4kb");
    jobTest("in a queue whose jobs expire", "max_wait: 2s, max_work: 1s", true);
    remedyTests();
});
