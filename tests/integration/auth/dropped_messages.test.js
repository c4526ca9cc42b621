"use strict";
// No protocol confirms a message that the node drops at once.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connectLine, dial, listen, programs, run, startNode, until } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");
const resp = require("../../support/js/resp.js");

const CONFIG = ({ mqttPort, redisPort }) => `
    max_payload: 4096
    mqtt { listen: "127.0.0.1:${mqttPort}", authorization { timeout: 45 } }
    redis { listen: "127.0.0.1:${redisPort}", separator: "." }
    authorization { timeout: 45 }
    accounts {
        SHOP { users: [ { user: shop, password: x } ]
               exports: [ { service: ">" } ]
               imports: [ { service: { account: BANK, subject: private } } ]
               mappings { "broken.*": "${Array(10).fill("$1").join(".")}" }
               work_queues: [ { subject: jobs, group: w, max_wait: 10m, max_pending: 1kb } ] }
        BANK { exports: [ { service: private, accounts: [SHOP] } ] }
        WEB  { users: [ { user: web, password: x, permissions { publish { deny: denied } } }
                        { user: slow, password: x, limits { max_messages_per_second: 1, over_limit: drop } } ]
               exports: [ { service: denied } ]
               imports: [ { service: { account: SHOP, subject: ">" }, to: "shop.>" }
                          { service: { account: WEB, subject: denied }, to: back } ]
               mappings { "broken.*": "${Array(10).fill("$1").join(".")}", sampled: [ { destination: sampled, weight: 0 } ] }
               work_queues: [ { subject: jobs, group: w, max_wait: 10m, max_pending: 1kb } ] }
    }`;

const BROKEN = `broken.${"x".repeat(3500)}`; // the mapping makes it too long
const basic = (user) => ({ authorization: `Basic ${btoa(`${user}:x`)}` });

async function post(node, user, path, body) {
    const response = await fetch(`http://127.0.0.1:${node.websocketPort}${path}`, {
        method: "POST",
        headers: basic(user),
        body,
    });
    await response.text();
    return response.ok;
}

const device = (level, qos) => async (node, user, subject, payload) => {
    const client = await mqtt.connect(node.mqttPort, { level, user, password: "x" });
    client.publish(subject.replaceAll(".", "/"), payload, { qos });
    const answer = await client.next().catch((error) => assert.ok(client.isClosed && level < 5, error));
    client.close();
    return answer !== undefined && !answer.reason;
};

// Each publishes one message on a new connection, and returns whether it was confirmed.
const PUBLISHERS = {
    async "+OK"(node, user, subject, payload) {
        const socket = listen(dial(node.port).on("error", () => {}));
        socket.write(
            `CONNECT {"user":"${user}","pass":"x"}\r\nPUB ${subject} ${payload.length}\r\n${payload}\r\nPING\r\n`,
        );
        await until(() => socket.closed || socket.text.includes("PONG"));
        socket.destroy();
        const isConfirmed = socket.text.split("+OK").length === 3;
        assert.equal(socket.text.includes("-ERR"), !isConfirmed, socket.text);
        return isConfirmed;
    },
    async CLI(node, user, subject, payload) {
        const { status } = await run(programs.natter, [
            "pub",
            "-s",
            `nats://${user}:x@127.0.0.1:${node.port}`,
            subject,
            payload,
        ]);
        return status === 0;
    },
    HTTP: (node, user, subject, payload) => post(node, user, `/publish/${subject}`, payload),
    "HTTP batch": (node, user, subject, data) => post(node, user, "/publish", `${JSON.stringify({ subject, data })}\n`),
    async "natter.js"(node, user, subject, payload) {
        const { connect } = await import("../../../lib/js/natter.js");
        const client = connect({ url: `http://127.0.0.1:${node.websocketPort}`, user, pass: "x" });
        try {
            await client.publish(subject, payload);
            return true;
        } catch {
            return false;
        } finally {
            client.close();
        }
    },
    "MQTT 3 at QoS 1": device(4, 1),
    "MQTT 3 at QoS 2": device(4, 2),
    "MQTT 5": device(5, 1),
    async Redis(node, user, subject, payload) {
        const client = await resp.connect(node.redisPort);
        await client.call("AUTH", user, "x");
        client.send("PUBLISH", subject, payload);
        const answer = await client.nextText();
        client.close();
        return answer.startsWith(":");
    },
};

for (const [name, publish] of Object.entries(PUBLISHERS)) {
    it(name, async (t) => {
        const node = await startNode(CONFIG, "no_tls: true, http: true", { stopAfter: t });
        const confirms = (subject, payload = "x", user = "web") => publish(node, user, subject, payload);
        const limited = async () =>
            Number(/^natter_messages_lost_total{reason="rate_limit"} (\d+)/m.exec(await node.metrics())[1]);
        const wrong = [];

        for (const subject of ["nobody", "shop.nobody", "sampled", "jobs", "shop.jobs"])
            if (!(await confirms(subject))) wrong.push(`refuses ${subject}`);
        for (const subject of ["jobs", "shop.jobs"])
            await until(async () => !(await PUBLISHERS.HTTP(node, "web", subject, "x".repeat(500))), "it is full");
        for (const subject of ["denied", "back", "shop.private", BROKEN, `shop.${BROKEN}`, "jobs", "shop.jobs"])
            if (await confirms(subject)) wrong.push(`confirms ${subject.slice(0, 20)}`);
        if (await confirms("large", "x".repeat(5000))) wrong.push("confirms a large message");

        let isConfirmed;
        await until(async () => {
            await PUBLISHERS.HTTP(node, "slow", "any", "x"); // uses up the limit
            const before = await limited();
            isConfirmed = await confirms("any", "x", "slow");
            return (await limited()) > before;
        }, "the rate limit drops a message");
        if (isConfirmed) wrong.push("confirms a message beyond the rate limit");
        assert.deepEqual(wrong, []);
    });
}

it("a NATS client that is not verbose learns of a denial behind an import, and stays connected", async (t) => {
    const node = await startNode(CONFIG, "no_tls: true, http: true", { stopAfter: t });
    const socket = listen(dial(node.port));
    t.after(() => socket.destroy());
    socket.write(`${connectLine({ user: "web", pass: "x", pedantic: false })}SUB back 1\r\n`);
    socket.write(`PUB ${BROKEN} 0\r\n\r\nPUB back 0\r\n\r\nPING\r\n`);
    await socket.hears(/PONG/);
    const errors = socket.text.match(/-ERR.*/g);
    assert.equal(errors.length, 2, socket.text);
    assert.match(errors[0], /^-ERR 'Permissions Violation for Publish to subject .*, dropped \(/);
    assert.match(errors[1], /^-ERR 'Permissions Violation for Publish to "back"[^']*'$/);
});

it("an MQTT 3 device gets the acknowledgements before a dropped message, and stays connected at QoS 0", async (t) => {
    const node = await startNode(CONFIG, "no_tls: true, http: true", { stopAfter: t });
    const client = await mqtt.connect(node.mqttPort, { user: "web", password: "x" });
    const { publish } = mqtt.encode;
    client.write(
        publish("denied", "x") +
            publish("state", "x", { qos: 1, id: 1, retain: true }) +
            publish("denied", "x", { qos: 1, id: 2 }) +
            publish("later", "x", { qos: 1, id: 3 }),
    );
    assert.deepEqual(await client.next(), { type: "puback", id: 1 });
    assert.equal(await client.closed(), "");
    await node.logs(/mqtt\.message_dropped .*reason=publish_denied/);
});
