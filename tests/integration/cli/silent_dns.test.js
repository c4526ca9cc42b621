"use strict";
// --timeout and Ctrl-C while a DNS server does not answer. The resolver gives up after a minute, which is later than
// the time limit of Program. tests/integration/cli/silent_dns starts this test.
const assert = require("node:assert/strict");
const dgram = require("node:dgram");
const { once } = require("node:events");
const net = require("node:net");
const { after, before, test } = require("node:test");
const { endAll } = require("../../support/harness");
const { fakeServer, start } = require("../../support/harness/cli.js");

const commands = [
    ["pub", "a", "x"],
    ["sub", "a"],
    ["req", "a", "x"],
    ["reply", "a", "x"],
    ["nodes"],
    ["lookup", "a"],
    ["subjects"],
    ["service", "list"],
    ["accounts"],
    ["drain", "n1"],
    ["undrain", "n1"],
    ["tombstone", "n1"],
];

/** Starts <command> with the name of a server that no other command uses. */
function startFor(command, timeout) {
    const host = `${command[0]}-${timeout}.example`;
    const isForServer = commands.indexOf(command) < 4;
    return { host, program: start([...command, isForServer ? "--server" : "--lookupd", host, "--timeout", timeout]) };
}

const dns = dgram.createSocket("udp4").setMaxListeners(0);
let isSilent = true;

/** Answers a question with 127.0.0.1, or with nothing if it is for an IPv6 address. pair.example also has 127.0.0.2. */
function answer(question, peer) {
    if (isSilent) return;
    const end = question.indexOf(0, 12) + 5;
    const isIpv4 = question.readUInt16BE(end - 4) === 1;
    const hosts = !isIpv4 ? [] : question.includes("pair") ? [1, 2] : [1];
    const head = Buffer.from([question[0], question[1], 0x81, 0x80, 0, 1, 0, hosts.length, 0, 0, 0, 0]);
    const addresses = hosts.map((host) => Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, host]));
    dns.send(Buffer.concat([head, question.subarray(12, end), ...addresses]), peer.port, peer.address);
}

before(async () => {
    dns.on("message", answer).bind(53, "127.0.0.1");
    await once(dns, "listening");
});
after(() => {
    endAll();
    dns.close();
});

/** Waits until a program asks for <host>. */
async function isAsked(host) {
    let question;
    do [question] = await once(dns, "message");
    while (!question.includes(host.split(".")[0]));
}

test("--timeout ends every command during a DNS lookup", () =>
    Promise.all(
        commands.map(async (command) => {
            const { host, program } = startFor(command, "300ms");
            await program.ends();
            assert.equal(program.status, 3, program.stderr);
            assert.match(program.stderr, new RegExp(`no (server|lookup daemon) answers at .*${host}`));
            if (commands.indexOf(command) < 4)
                assert.match(program.stderr, /within 300ms \(cannot resolve .*: no answer from DNS\)/);
        }),
    ));

test("Ctrl-C ends every command during a DNS lookup", () =>
    Promise.all(
        commands.map(async (command) => {
            const { host, program } = startFor(command, "1h");
            await isAsked(host);
            await program.signalled("SIGINT");
            assert.equal(program.signalCode, "SIGINT", program.stderr);
        }),
    ));

for (const signal of ["SIGINT", undefined]) {
    test(`${signal ?? "--timeout"} ends sub and reply during the DNS lookup of a reconnect`, async () => {
        const server = await fakeServer(() => undefined);
        const { port } = new URL(server.url);
        isSilent = false;
        const programs = [
            ["sub", "a"],
            ["reply", "a", "x"],
        ].map((command) =>
            start([...command, "-s", `mortal-${command[0]}.example:${port}`, ...(signal ? [] : ["--timeout", "3s"])]),
        );
        await Promise.all(programs.map((program) => program.says("stderr", /listening on/)));
        isSilent = true;
        const asked = Promise.all([isAsked("mortal-sub.example"), isAsked("mortal-reply.example")]);
        server.close();
        await asked;
        for (const program of programs) {
            await (signal ? program.signalled(signal) : program.ends());
            assert.equal(program.status, 0, program.stderr);
        }
    });
}

test("a command reaches the second address of a name within its default timeout if the first is silent", async (t) => {
    let connections = 0;
    const server = net.createServer((socket) => {
        socket.on("error", () => {});
        socket.on("data", (data) => data.includes("PING") && socket.write("PONG\r\n"));
        if (++connections > 1) socket.write('INFO {"server_id":"F","proto":1,"max_payload":1048576}\r\n');
    });
    await once(server.listen(0, "0.0.0.0"), "listening");
    t.after(() => server.close());
    isSilent = false;
    const pub = await start(["pub", "a", "x", "-s", `pair.example:${server.address().port}`]).ends();
    assert.equal(pub.status, 0, pub.stderr);
});
