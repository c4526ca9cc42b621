"use strict";
// One message to a thousand subscriptions of an end user costs little CPU time and memory, in each protocol.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");
const { assertInTime, connectLine, startMember, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");

const CONNECTIONS = 40;
const SUBSCRIPTIONS = 1000;
const BYTES = 65_000;
const TOKEN = tokenOf("eve");
const CONFIG = `write_deadline: "45s", authorization { timeout: 45
    tokens: [ ${tokenEntry('limits { max_subscriptions: -1 }, permissions { subscribe: ["a.>", "a.> *"], publish: "a.>" }')} ] }`;

const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const procFile = (node, name) => fs.readFileSync(`/proc/${node.pid}/${name}`, "utf8");
const peakMegabytes = (node) => procFile(node, "status").match(/VmHWM:\s*(\d+)/)[1] / 1024;
const processorMs = (node) =>
    fs
        .readdirSync(`/proc/${node.pid}/task`)
        .reduce((sum, thread) => sum + parseInt(procFile(node, `task/${thread}/schedstat`)) / 1e6, 0);

// Each <n> gives another pattern that matches SUBJECT.
const pattern = (n, wildcard = "*", dot = ".") =>
    ["a", ...times(10, (bit) => ((n >> bit) & 1 ? wildcard : "b"))].join(dot);
const SUBJECT = pattern(0);

const natsLogin = (headers) => connectLine({ headers, auth_token: TOKEN });
const natsHello = (numbers, headers) =>
    `${natsLogin(headers)}${numbers.map((n) => `SUB ${SUBJECT} ${n}\r\n`).join("")}PING\r\n`;
const mqttHello = (level, filters) =>
    mqtt.encode.connect({ level, user: "eve", password: TOKEN }) +
    filters.map((filter, i) => mqtt.encode.subscribe(filter, { level, subscriptionId: i + 1 })).join("") +
    mqtt.encode.pingreq();
const shared = (n) => `$share/${n}/${pattern(0, "+", "/")}`;
const stream = (numbers, query) => [
    "websocketPort",
    `GET /subscribe?${numbers.map((n) => `subject=${pattern(n)}`).join("&")}` +
        `&${query} HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\nAuthorization: Bearer ${TOKEN}\r\n\r\n`,
    "event: live",
];

// These return a port, and then in turns what a client sends and what it waits for.
const readers = {
    NATS: (numbers) => ["port", natsHello(numbers, true), "PONG"],
    "NATS without headers": (numbers) => ["port", natsHello(numbers, false), "PONG"],
    "compressed WebSocket": (numbers) => [
        "websocketPort",
        "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n" +
            "Connection: Upgrade\r\nSec-WebSocket-Extensions: permessage-deflate\r\nSec-WebSocket-Version: 13\r\n" +
            `Sec-WebSocket-Key: ${btoa("0123456789abcdef")}\r\n\r\n`,
        "permessage-deflate",
        `\x82\xfe${mqtt.string(natsHello(numbers, true)).replace(/../s, "$&\0\0\0\0")}`,
        "PONG",
    ],
    Redis: (numbers) => [
        "redisPort",
        resp.encode("AUTH", TOKEN) +
            resp.encode("PSUBSCRIBE", ...numbers.map((n) => pattern(n, "?"))) +
            resp.encode("PING"),
        "pong",
    ],
    "MQTT 3 groups": (numbers) => ["mqttPort", mqttHello(4, numbers.map(shared)), "\xd0\0"],
    "MQTT 5": (numbers) => [
        "mqttPort",
        mqttHello(
            5,
            numbers.map((n) => pattern(n, "+", "/")),
        ),
        "\xd0\0",
    ],
    "MQTT 5 groups": (numbers) => ["mqttPort", mqttHello(5, numbers.map(shared)), "\xd0\0"],
    "JSON events": (numbers) => stream(numbers, "format=json"),
    "JSON groups": (numbers) => stream(numbers, `queue=${numbers[0]}`),
    "raw events": (numbers) => stream(numbers, "format=raw"),
};

function hpub(lines, payload = "") {
    const headers = `NATS/1.0\r\n${lines}\r\n`;
    return `HPUB ${SUBJECT} ${headers.length} ${headers.length + payload.length}\r\n${headers}${payload}\r\n`;
}
const byNats = (text) => ["port", natsLogin(true) + "PING\r\n", "PONG", `${text}PING\r\n`, "PONG"];
const byMqtt = (payload, properties) => [
    "mqttPort",
    mqttHello(5, []),
    "\xd0\0",
    mqtt.encode.publish(pattern(0, "+", "/"), payload, { level: 5, properties }) + mqtt.encode.pingreq(),
    "\xd0\0",
];

// The number of messages, and the script of their publisher.
const messages = {
    "empty properties": [1, byMqtt("", "\x26\0\0\0\0".repeat(1000))],
    "a burst with different properties": [
        4,
        byNats(times(4, (i) => hpub(`Mqtt-User-:${i}\r\n`.repeat(1000))).join("")),
    ],
    "a payload with a header": [1, byNats(hpub("a: b\r\n", "x".repeat(BYTES)))],
    "a deletion with a long header": [1, byNats(hpub(`a: ${"x".repeat(BYTES)}\r\n`))],
    "control characters": [1, byMqtt("\x01".repeat(BYTES))],
    "empty lines": [1, byMqtt("\n".repeat(BYTES))],
    "a payload by MQTT": [1, byMqtt("x".repeat(BYTES))],
    "a payload by Redis": [
        1,
        ["redisPort", resp.encode("AUTH", TOKEN) + resp.encode("PUBLISH", SUBJECT, "x".repeat(BYTES)), ":"],
    ],
    "a payload by HTTP": [
        1,
        [
            "websocketPort",
            `POST /publish/${SUBJECT} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer ${TOKEN}\r\n` +
                `Content-Length: ${BYTES}\r\n\r\n${"x".repeat(BYTES)}`,
            " 204 ",
        ],
    ],
};

// Returns when the script has ended. The client then discards its input.
const input = Buffer.alloc(1 << 20);
function play(node, [port, ...script]) {
    return new Promise((resolve, reject) => {
        let text = "";
        const callback = (length) => {
            if (script.length === 0) return;
            text = text.slice(-100) + input.latin1Slice(0, length);
            if (!text.includes(script[1])) return;
            text = "";
            script.splice(0, 2);
            if (script.length === 0) resolve();
            else socket.write(script[0], "latin1");
        };
        const socket = net.connect({ port: node[port], host: "127.0.0.1", onread: { buffer: input, callback } });
        socket
            .on("error", reject)
            .on("close", () => reject(new Error(`closed after ${text}`)))
            .write(script[0], "latin1");
    });
}

const subscribe = (node, reader) =>
    Promise.all(
        times(CONNECTIONS, (i) => play(node, reader(times(SUBSCRIPTIONS / CONNECTIONS, (k) => k * CONNECTIONS + i)))),
    );

// Reader, message, the number of copies of each message, and further configuration.
const cases = [
    ...["MQTT 5", "MQTT 5 groups"].flatMap((reader) => [
        [reader, "empty properties"],
        [reader, "a burst with different properties"],
    ]),
    ...["NATS without headers", "compressed WebSocket", "Redis", "MQTT 3 groups", "MQTT 5"].map((reader) => [
        reader,
        "a payload with a header",
    ]),
    ...["MQTT", "Redis", "HTTP"].map((protocol) => ["NATS", `a payload by ${protocol}`]),
    ["NATS", "a deletion with a long header", SUBSCRIPTIONS, 'last_value: [ "a.>" ]'],
    ["JSON events", "control characters", CONNECTIONS],
    ["JSON groups", "control characters", CONNECTIONS],
    ["raw events", "empty lines", CONNECTIONS],
];

for (const [reader, message, copies = SUBSCRIPTIONS, more = ""] of cases) {
    it(`delivers ${message} cheaply to ${reader}`, async (t) => {
        const node = await startMember(t, `${CONFIG}\n${more}`, [], "", "compression: true");
        const [count, script] = messages[message];
        await subscribe(node, readers[reader]);
        const [msBefore, megabytesBefore] = [processorMs(node), peakMegabytes(node)];
        await play(node, script);
        const delivered = await until(async () => {
            const { connections } = await node.page("connz");
            const sum = connections.reduce((n, c) => n + c.out_msgs, 0);
            return sum >= count * copies && connections.every((c) => c.pending_bytes === 0) && sum;
        });
        const [ms, megabytes] = [
            (processorMs(node) - msBefore) / count,
            (peakMegabytes(node) - megabytesBefore) / count,
        ];
        t.diagnostic(`${ms.toFixed()} ms, ${megabytes.toFixed()} MB`);
        assert.equal(delivered, count * copies);
        assert.ok(process.env.NATTER_SANITIZED || megabytes < (reader === "JSON groups" ? 32 : 16), `${megabytes} MB`);
        assertInTime(ms, 100);
    });
}
