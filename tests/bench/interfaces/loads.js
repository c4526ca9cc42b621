"use strict";
// loads: the kinds of work that a case can measure.
//
// A load gets a side of a case, and a context with the started servers. It prepares its clients, and returns
// round(), which does some operations, waits for all their effects, and resolves to their number. To measure a client
// rather than the servers, it also returns that client's <pids>.

const { isUtf8 } = require("node:buffer");
const dgram = require("node:dgram");
const { once } = require("node:events");
const http = require("node:http");
const { TIMEOUT_MS, run, spawnChild, until } = require("../../support/harness");
const { INTERFACES, Tally, natsPublish, open, times } = require("./clients.js");

const ROUND_BYTES = 2 << 20; // of all deliveries together
const ROUND_OPERATIONS = 1000;

const deliveriesOf = (side) => side.deliveries ?? (side.queue ? 1 : side.readers);
const roundOf = (side) =>
    side.round ??
    Math.min(ROUND_OPERATIONS, Math.max(4, Math.floor(ROUND_BYTES / side.size / (deliveriesOf(side) || 1))));

// Returns <text> repeated to at most <size> bytes, and the same as a member of a JSON message.
function payloadOf({ text, size }) {
    const unit = Buffer.from(text);
    const data = Buffer.alloc(size - (size % unit.length), unit);
    const json = isUtf8(data) ? `"data":${JSON.stringify(data.toString())}` : `"base64":"${data.toString("base64")}"`;
    return { payload: data.latin1Slice(), json: Buffer.from(json).latin1Slice() };
}

function greeting(name, side, login, isReader) {
    const { hello, subscribe, subscribed, ping = "", pong } = INTERFACES[name];
    const subscription = isReader ? subscribe(side, login) : "";
    const marker = isReader && subscribed ? subscribed : pong;
    return [`${hello?.(login) ?? ""}${subscription}${marker === pong ? ping : ""}`, marker];
}

// Connects the readers, and returns the tally of their messages. ofReader(number) gives one its own <pattern> or
// <queue>. With <isAnswered>, they answer requests.
async function openReaders(side, { readerPorts, atEnd }) {
    const received = new Tally(side.message ?? INTERFACES[side.to].message);
    const { payload } = payloadOf(side);
    for (let i = 0; i < side.readers; i++) {
        const onOperation = (operation) => {
            const reply = operation.verb.endsWith("MSG") && operation.message.reply;
            if (reply) reader.send(natsPublish({ subject: reply, payload }));
        };
        const reader = await open(side.to, readerPorts, {
            ...side,
            onOperation: side.isAnswered ? onOperation : undefined,
        });
        atEnd(reader.close);
        await reader.ask(...greeting(side.to, { ...side, ...side.ofReader?.(i) }, side.login("reader", i), true));
        reader.count(received);
    }
    return received;
}

// One writer publishes, or sends each <operation>, and the readers receive. The writer expects <answer> for each.
async function flow(side, context) {
    const { publish, batch = (text) => text, published, ping = "", pong } = INTERFACES[side.from];
    const received = await openReaders(side, context);
    const writer = await open(side.from, context.ports, side);
    const [login, body] = [side.login("writer"), payloadOf(side)];
    const messageOf = (i) => ({
        ...body,
        subject: side.subject(i),
        reply: side.reply?.(i),
        headers: side.headers?.(i),
        isRetained: side.isRetained,
    });
    const operation = (i) => side.operation?.(i, body.payload) ?? publish(messageOf(i), login);
    const [confirmed, answered] = [new Tally(published ?? pong), new Tally(side.answer ?? "\0")];

    context.atEnd(writer.close);
    if (pong) await writer.ask(...greeting(side.from, side, login, false));
    if (side.setup) await writer.ask(side.setup(body.payload) + ping, pong);
    if (side.link) await awaitInterest(side, context);
    writer.count(confirmed);
    if (side.answer) writer.count(answered);

    let next = 0;
    async function round() {
        const count = roundOf(side);
        writer.send(batch(times(count, () => operation(next++)).join(""), login) + ping);
        await confirmed.more(published && !INTERFACES[side.from].batch ? count : 1);
        await answered.more(side.answer ? count : 0);
        await received.more(count * deliveriesOf(side));
        return count;
    }
    return { round };
}

// A link passes subscriptions on in order, so the readers' are known once a later one is.
async function awaitInterest(side, { ports, readerPorts }) {
    let hasArrived = false;
    const probe = await open("nats", readerPorts, { onOperation: ({ verb }) => (hasArrived ||= verb === "MSG") });
    const sender = await open("nats", ports);
    await probe.ask(...greeting("nats", { pattern: "probe" }, side.login("reader", 0), true));
    await sender.ask(...greeting("nats", side, side.login("writer"), false));
    await until(() => (sender.send("PUB probe 0\r\n\r\n"), hasArrived), "the servers are connected");
    for (const connection of [probe, sender]) connection.close();
}

// Each operation is a new client, which logs in and subscribes, or sends <visit> and waits for <answer>, as often as
// <answers> says. Then it leaves, unless it <stays>. Before that, a writer of the interface <from> sends <setup>. With
// <isBurst>, the clients of a round come at once.
async function visits(side, context) {
    if (side.setup) await flow({ ...side, readers: 0, answer: undefined }, context);
    let next = 0;
    async function visit(number) {
        const visitor = await open(side.to, context.ports, side);
        const login = side.login("reader", number);
        const [text, marker] = greeting(side.to, side, login, !side.visit);
        const hello = INTERFACES[side.to].hello?.(login) ?? "";
        await visitor.ask(side.visit ? hello + side.visit(number) : text, side.answer ?? marker, side.answers);
        if (side.stays) context.atEnd(visitor.close);
        else visitor.close();
    }
    async function round() {
        if (side.isBurst) await Promise.all(times(side.round, () => visit(next++)));
        else for (let i = 0; i < side.round; i++) await visit(next++);
        return side.round;
    }
    return { round };
}

function startClient(side, context) {
    const [program, ...args] = side.command(context);
    const child = spawnChild(program, args, { stdio: ["pipe", "pipe", "ignore"] });
    context.atEnd(() => child.kill("SIGKILL"));
    child.stdin.on("error", () => {}); // a tally reports what is missing
    return child;
}

// The <command> reads its standard input. For each <line>, the readers receive <perLine> messages. If it
// <startsCommands>, it prints "ended" after each, whose cost shows only then.
async function sendingClient(side, context) {
    const received = await openReaders(side, context);
    const child = startClient(side, context);
    const [count, { payload }] = [roundOf(side), payloadOf(side)];
    const ended = new Tally("ended\n");
    child.stdout.on("data", ended.listener());
    async function round() {
        const lines = count / (side.perLine ?? 1);
        child.stdin.write(side.line(payload).repeat(lines));
        await received.more(count);
        await ended.more(side.startsCommands ? lines : 0);
        return count;
    }
    return { round, pids: [child.pid] };
}

// The <command> subscribes. It prints <message> once for each <perMessage> messages.
async function receivingClient(side, context) {
    const child = startClient(side, context);
    const printed = context.posted ?? new Tally(side.message);
    child.stdout.on("data", printed.listener());
    const { round: publish } = await flow({ ...side, readers: 0, message: undefined }, context);
    const subscribers = async () => (await fetch(`http://127.0.0.1:${context.ports.http}/connz?subs=1`)).text();
    await until(async () => (await subscribers()).includes("bench"), "the client has subscribed");
    async function round() {
        const count = await publish();
        await printed.more(count / (side.perMessage ?? 1));
        return count;
    }
    return { round, pids: [child.pid] };
}

// Like receivingClient(), but the <command> posts each message to the URL that it gets.
async function postingClient(side, context) {
    const posted = new Tally("webhooks");
    const server = http.createServer((request, response) =>
        request.resume().on("end", () => response.end(() => posted.add(1))),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    context.atEnd(() => server.close());
    return receivingClient(side, { ...context, url: `http://127.0.0.1:${server.address().port}`, posted });
}

// Each operation is one of the <parts> of a streamed answer. The writer uses the node's own natter.js, so that the
// binaries decide which version is measured. The readers subscribe as natter.js does, but only look for the end.
async function answers(side, context) {
    const ended = await openReaders({ ...side, pattern: "$SYS.READ.ALL.bench.*", message: '{"whole"' }, context);
    let number = 0;
    async function round() {
        const args = [`http://127.0.0.1:${context.ports.web}`, `bench.${number++}`, side.parts, side.partsPerSecond];
        const { status, stderr } = await run(process.execPath, [`${__dirname}/answerer.js`, ...args.map(String)], {
            timeout: 4 * TIMEOUT_MS,
        });
        if (status !== 0) throw new Error(`answerer.js: ${status} ${stderr}`);
        await ended.more(side.readers);
        return side.parts;
    }
    return { round };
}

// Asks for the A records of <name> over UDP.
async function dns(side, { ports, atEnd }) {
    const labels = side.name.split(".").map((label) => String.fromCharCode(label.length) + label);
    const query = Buffer.from(`\0\x01\x01\0\0\x01\0\0\0\0\0\0${labels.join("")}\0\0\x01\0\x01`, "latin1");
    const socket = dgram.createSocket("udp4");
    const answered = new Tally("answers");
    atEnd(() => socket.close());
    socket.on("message", (answer) => answered.add(Number(answer.readUInt16BE(6) > 0)));
    socket.connect(ports.dns, "127.0.0.1");
    await once(socket, "connect");
    async function round() {
        for (let i = 0; i < side.round; i++) socket.send(query);
        await answered.more(side.round);
        return side.round;
    }
    return { round };
}

// natter-load with these <arguments>, for the clients that would be too slow in JavaScript.
function natterLoad(side, { ports, loadGenerator }) {
    async function round() {
        const args = ["flow", ...side.arguments, "--size", side.size, "--warmup-ms", 0, "--count", side.round];
        const { status, stderr } = await run(loadGenerator, [...args, "--port", ports.nats].map(String));
        if (status !== 0) throw new Error(`natter-load: ${status} ${stderr}`);
        return side.round;
    }
    return { round };
}

module.exports = { answers, dns, flow, natterLoad, postingClient, receivingClient, sendingClient, visits };
