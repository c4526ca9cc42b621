"use strict";
// A node does not pause legitimate clients whose messages are expensive, and one end user cannot displace the others.

const net = require("node:net");
const { it } = require("node:test");
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { assertInTime, connectLine, listen, natsParser, pause, startMember, until } = require("../../support/harness");
const { BACKEND, GUIDE, fill, join, person, pub, say, times } = require("../../support/js/memory.js");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const SUBSCRIBERS = 2000;
const readBuffer = Buffer.alloc(1 << 20);

const percentile = (values, percent) => [...values].sort((a, b) => a - b)[Math.floor((values.length * percent) / 100)];

// Calls <send> with 0, 1, 2 and so on, at a steady rate.
async function sendAtRate(count, perSecond, send) {
    const begin = performance.now();
    for (let i = 0; i < count; i++) {
        const waitMs = begin + (1000 * i) / perSecond - performance.now();
        if (waitMs > 0) await pause(waitMs);
        send(i);
    }
}

// Returns a subscriber that only counts the <bytes> after its login, which is cheap enough for hundreds of megabytes.
function countingSubscriber(node, login, subscription) {
    return new Promise((resolve, reject) => {
        const callback = (size) => {
            if (socket.isIn) socket.bytes += size;
            else if (readBuffer.latin1Slice(0, size).includes("PONG\r\n"))
                resolve(Object.assign(socket, { isIn: true, bytes: 0 }));
        };
        const socket = net
            .connect({ port: node.port, host: "127.0.0.1", onread: { buffer: readBuffer, callback } })
            .unref();
        socket.on("error", reject).write(`${connectLine(login)}${subscription}PING\r\n`);
    });
}

// Calls <onMessage> with the subject of each message that <socket> receives.
function onSubjects(socket, onMessage) {
    const onOperation = (operation) => operation.verb === "MSG" && onMessage(operation.message.subject);
    socket.on("data", natsParser(onOperation, true));
}

it("does not delay an end user who writes to a large room within the browser guide's limits", async (t) => {
    const MESSAGES = 75;
    const BYTES = 4000;
    const node = await startMember(t, GUIDE);
    const room = await fill((i) => countingSubscriber(node, person(`u${i}`), "SUB room.7.* 1\r\n"), SUBSCRIBERS);
    const [ann, backend, observer] = [
        await join(node, person("ann")),
        await join(node),
        await join(node, BACKEND, "SUB room.7.* 1\r\nSUB end 2\r\n"),
    ];
    const [sentAt, latencies] = [[], []];
    let countBeforeEnd;
    onSubjects(observer, (subject) => {
        if (subject === "end") countBeforeEnd = latencies.length;
        else latencies.push(performance.now() - sentAt[latencies.length]);
    });

    await sendAtRate(MESSAGES, 15, () => {
        sentAt.push(performance.now());
        ann.write(pub("room.7.ann", BYTES));
    });
    // A busy machine delays the backend too, so its message overtakes many only if the node holds the end user back.
    backend.write(pub("end", 0));
    await until(() => latencies.length === MESSAGES && countBeforeEnd !== undefined);
    t.diagnostic(
        `median latency ${percentile(latencies, 50).toFixed()} ms; the backend overtook ${MESSAGES - countBeforeEnd} messages`,
    );
    assert.ok(countBeforeEnd > (MESSAGES * 2) / 3, `only ${countBeforeEnd} messages had arrived\n${node.log}`);
    await until(() => room.every(({ bytes }) => bytes > MESSAGES * BYTES), "the whole room has all messages");
    assertInTime(percentile(latencies, 50), 100);
});

it("does not pause the jobs of a large queue group beside an almost idle account", async (t) => {
    const JOBS = 500;
    const BURST = 30;
    const node = await startMember(
        t,
        `authorization { timeout: 45 }, accounts {
        SHOP { users: [ { user: backend, password: example } ] }, OTHER { users: [ { user: other, password: example } ] } }`,
    );
    const workers = await fill(() => join(node, BACKEND, "SUB jobs.* workers 1\r\n"), SUBSCRIBERS);
    const [publisher, other] = [
        await join(node),
        await join(node, { user: "other", pass: "example" }, "SUB tick 1\r\n"),
    ];
    const ticker = setInterval(() => other.write(pub("tick", 0)), 100);
    t.after(() => clearInterval(ticker));
    const [sentAt, latencies] = [[], []];
    for (const worker of workers)
        onSubjects(worker, (subject) => latencies.push(performance.now() - sentAt[subject.slice("jobs.".length)]));

    await sendAtRate(JOBS, 250, (i) => {
        sentAt.push(performance.now());
        publisher.write(pub(`jobs.${i}`, 100));
    });
    await until(() => latencies.length === JOBS, "each job arrives");
    t.diagnostic(`99th percentile ${percentile(latencies, 99).toFixed(1)} ms`);
    assertInTime(percentile(latencies, 99), 50);

    // With ten times as many members, each new subject is expensive even on a fast machine.
    await Promise.all(
        workers.map((worker) => say(worker, times(9, (i) => `SUB jobs.* workers ${i + 2}\r\n`).join(""))),
    );
    publisher.write(times(BURST, (i) => pub(`jobs.${JOBS + i}`, 100)).join(""));
    await until(() => latencies.length === JOBS + BURST, "each job of the burst arrives");
    assert.doesNotMatch(node.log, /account="SHOP"/, "the node has no reason to warn about the account");
});

// A node tracks a limited number of unanswered requests for each importing account, and forgets the oldest.
it("keeps a flooding end user from displacing another's request to an imported service", async (t) => {
    const FLOOD = 70_000;
    const node = await startMember(
        t,
        `accounts {
        SHOP { users: [ { user: backend, password: example } ], exports: [ { service: "ask.*", response_threshold: "10m" } ] }
        WEB { imports: [ { service: { account: SHOP, subject: "ask.*" } } ] } }
        authorization { timeout: 45, tokens: [ ${tokenEntry('account: WEB, permissions { publish: "ask.*" }')} ] }`,
    );
    const service = listen(await join(node, BACKEND, "SUB ask.* 1\r\n"));
    let flooded = 0;
    onSubjects(service, (subject) => {
        flooded += subject === "ask.eve";
    });
    const ann = await join(
        node,
        { auth_token: tokenOf("ann") },
        "SUB _INBOX._user.ann.1 1\r\nPUB ask.ann _INBOX._user.ann.1 0\r\n\r\n",
    );
    const [, reply] = await until(() => service.text.match(/MSG ask.ann 1 (\S+) 0/));

    // The limit covers all connections of the end user, and one of them shares the shard of the other's request.
    const eve = await Promise.all(
        times(4, () => join(node, { auth_token: tokenOf("eve") }, "SUB _INBOX._user.eve.* 1\r\n")),
    );
    const begin = Date.now();
    for (const socket of eve)
        socket.write(times(FLOOD / eve.length, (i) => `PUB ask.eve _INBOX._user.eve.${i} 0\r\n\r\n`).join(""));
    await until(
        () => flooded === FLOOD || (flooded >= 200 && /end_user.limited.*limit=max_messages_per_second/.test(node.log)),
    );
    await say(service, `PUB ${reply} 6\r\nanswer\r\n`);
    t.diagnostic(`the service got ${flooded} requests of the flood in ${Date.now() - begin} ms`);
    assert.ok(flooded <= 100 * ((Date.now() - begin) / 1000 + 2), `${flooded} requests`);
    await until(() => ann.tail.includes("answer"), "the reply arrives");
    assert.match(await node.metrics(), /^natter_end_user_limited_total\{limit="max_messages_per_second"\} [1-9]/m);
});

it("a backend that is closed for being slow gets its pending messages, although it is sending", async (t) => {
    const node = await startMember(t, "max_pending: 4mb");
    const [reader, publisher] = [await join(node, {}, "SUB feed 1\r\n"), await join(node, {})];
    reader.ref();
    let timer;
    const readSlowly = (data) => {
        reader.pause();
        timer = setTimeout(() => reader.resume(), data.length / 2000);
    };
    reader.on("data", readSlowly);
    while ((await node.page("varz")).slow_consumers === 0) await say(publisher, pub("feed", 10_000).repeat(50));

    // Like a client with one thread, it reads again only when its write has finished.
    clearTimeout(timer);
    reader.off("data", readSlowly).pause();
    const bytesBefore = reader.bytesRead;
    await new Promise((resolve) => reader.write(pub("results", 100_000).repeat(41), resolve));
    if (!reader.destroyed) await once(reader.resume(), "close");
    assert.ok(reader.bytesRead - bytesBefore > 4e6, `only ${reader.bytesRead - bytesBefore} bytes`);
});
