"use strict";
// room_cases: what a real-time application does with its rooms: it counts their members, reads pages of their history,
// and sends JSON to browsers.

const { createHash } = require("node:crypto");
const { INTERFACES, Tally, httpHead, natsPublish, open, resp, times } = require("./clients.js");

const ROOMS = 997;
const MEMBERS = 20_000;
const ROOM_SIZE = Math.floor(MEMBERS / ROOMS);
const SETUP_ROUND = 5000; // few enough to be answered in time under valgrind

/** @param {string} seed @returns {string} */
const uuidOf = (seed) =>
    createHash("md5")
        .update(seed)
        .digest("hex")
        .replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");

const rooms = times(ROOMS, (i) => uuidOf(`room ${i}`));

/** @param {number} i @returns {string} */
const recordOf = (i) =>
    JSON.stringify({ id: i * 7919, user: "ann".padEnd(3 + (i % 7), "a"), text: "Hello there".repeat(1 + (i % 3)) });

/** @param {number} size @returns {string} */
const jsonOf = (size) => times(100, recordOf).join().slice(0, size);

/** @typedef {Awaited<ReturnType<typeof open>>} Connection */
/** @typedef {{ ports: Record<string, number>, atEnd: (end: () => void) => void }} Context */
/** @typedef {{ round: () => Promise<number> }} Load */

/**
 * Opens a connection of the interface <name>, which has sent <texts>.
 * @param {string} name @param {Context} context @param {string[]} texts @returns {Promise<Connection>}
 */
async function connectWith(name, { ports, atEnd }, texts) {
    const { hello, ping, pong } = INTERFACES[name];
    const connection = await open(name, ports);
    atEnd(connection.close);
    await connection.ask(hello({}) + ping, pong);
    for (let at = 0; at < texts.length; at += SETUP_ROUND)
        await connection.ask(texts.slice(at, at + SETUP_ROUND).join("") + ping, pong);
    return connection;
}

/**
 * A writer sends the texts of <fill>(). Then each operation sends <request>(number) on the interface <to>, and waits
 * for <answer>.
 * @param {Record<string, any>} side @param {Context} context @returns {Promise<Load>}
 */
async function requestsInTurn(side, context) {
    await connectWith(side.from, context, side.fill());
    const client = await open(side.to, context.ports);
    context.atEnd(client.close);
    if (side.to === "nats") await client.ask(`${INTERFACES.nats.hello({})}SUB _INBOX.a 1\r\nPING\r\n`, "PONG");
    let next = 0;
    async function round() {
        for (let i = 0; i < side.round; i++) await client.ask(side.request(next++), side.answer);
        return side.round;
    }
    return { round };
}

/** @typedef {(room: string, user: string) => string} Naming */

/** @param {Naming} subjectOf @param {number} number @returns {string} */
const presenceOf = (subjectOf, number, payload = "online") =>
    natsPublish({ subject: subjectOf(rooms[number % ROOMS], uuidOf(`user ${number}`)), payload });

/**
 * Fills the rooms, and returns the writer.
 * @param {Naming} subjectOf @param {Context} context @returns {Promise<Connection>}
 */
const fillRooms = (subjectOf, context) =>
    connectWith(
        "nats",
        context,
        times(ROOM_SIZE * ROOMS, (i) => presenceOf(subjectOf, i)),
    );

/**
 * Connects a client for each room, and returns a function that lets them watch their counts.
 * @param {Naming} subjectOf @param {Context} context @param {Tally[]} tallies @returns {Promise<() => void>}
 */
async function openWatchers(subjectOf, context, tallies) {
    /** @type {Connection[]} */
    const watchers = [];
    while (watchers.length < ROOMS) watchers.push(await connectWith("nats", context, []));
    for (const watcher of watchers) for (const tally of tallies) watcher.count(tally);
    return () =>
        watchers.forEach((watcher, i) => watcher.send(`SUB $SYS.READ.COUNT.${subjectOf(rooms[i], "*")} 1\r\n`));
}

/**
 * In each operation, a member enters or leaves a room, and its watcher learns that. <subjectOf> names a member.
 * @param {Record<string, any>} side @param {Context} context @returns {Promise<Load>}
 */
async function watchedRooms({ subjectOf }, context) {
    const [entered, left] = [new Tally(`count ${ROOM_SIZE + 1}\r`), new Tally(`count ${ROOM_SIZE}\r`)];
    const watch = await openWatchers(subjectOf, context, [entered, left]);
    watch();
    const writer = await fillRooms(subjectOf, context);
    await left.more(ROOMS);
    let hasEntered = false;
    async function round() {
        hasEntered = !hasEntered;
        const payload = hasEntered ? "online" : "";
        writer.send(times(ROOMS, (i) => presenceOf(subjectOf, ROOM_SIZE * ROOMS + i, payload)).join(""));
        await (hasEntered ? entered : left).more(ROOMS);
        return ROOMS;
    }
    return { round };
}

/**
 * Each operation is the first count of a room that is full already.
 * @param {Record<string, any>} side @param {Context} context @returns {Promise<Load>}
 */
async function arrivingWatchers({ subjectOf }, context) {
    const counted = new Tally(`count ${ROOM_SIZE}\r`);
    const watch = await openWatchers(subjectOf, context, [counted]);
    await fillRooms(subjectOf, context);
    async function round() {
        watch();
        await counted.more(ROOMS);
        return ROOMS;
    }
    return { round };
}

/**
 * Each operation is one POST, which begins when the WebSocket reader has the message before it.
 * @param {Record<string, any>} side @param {Context} context @returns {Promise<Load>}
 */
async function singlePosts(side, context) {
    const reader = await connectWith("websocket", context, ["SUB bench.a 1\r\n"]);
    const writer = await open("http", context.ports);
    const post = INTERFACES.http.publish({ subject: "bench.a", payload: jsonOf(side.size) }, {});
    const received = new Tally("MSG ");
    context.atEnd(writer.close);
    reader.count(received);
    async function round() {
        for (let i = 0; i < side.round; i++) await Promise.all([writer.ask(post, "HTTP/1.1 204"), received.more(1)]);
        return side.round;
    }
    return { round };
}

/** @param {(name: string, ...parts: object[]) => void} add */
function addRoomCases(add) {
    const inTurn = { load: requestsInTurn, round: 100 };
    const online = { config: 'last_value: "online.*.*"' };

    // Before each request, another member enters or leaves.
    for (const members of [30, MEMBERS, 100_000]) {
        const member = (/** @type {number} */ i, payload = "online") =>
            natsPublish({ subject: `online.${rooms[0]}.${uuidOf(`user ${i}`)}`, payload });
        const field = (/** @type {number} */ i) => resp("HSET", rooms[0], uuidOf(`user ${i}`), "online");
        const request = natsPublish({ subject: "$SYS.REQ.COUNT", reply: "_INBOX.a", payload: `online.${rooms[0]}.*` });
        add(`room/count/${members}`, inTurn, online, {
            fill: () => times(members, member),
            request: (/** @type {number} */ i) => member(0, i % 2 ? "online" : "") + request,
            answer: "MSG ",
            peers: {
                valkey: {
                    from: "redis",
                    to: "redis",
                    fill: () => times(members, field),
                    request: (/** @type {number} */ i) =>
                        (i % 2 ? field(0) : resp("HDEL", rooms[0], uuidOf("user 0"))) + resp("HLEN", rooms[0]),
                    answer: "\r\n:",
                },
            },
        });
    }

    const watched = {
        ...online,
        subjectOf: (/** @type {string} */ room, /** @type {string} */ user) => `online.${user}.${room}`,
        peers: {
            "online.ROOM.*": {
                subjectOf: (/** @type {string} */ room, /** @type {string} */ user) => `online.${room}.${user}`,
            },
        },
    };
    add("room/watchers", watched, { load: watchedRooms, warmRounds: 1, rounds: 2, overheadMax: 1 });
    // All watchers arrive at once, as after a restart.
    add("room/first-watchers", watched, { load: arrivingWatchers, warmRounds: 0, rounds: 1 });

    const history = times(60 * 100, (i) => ({ subject: `room.${rooms[i % 100]}`, payload: jsonOf(40 + 4 * (i % 97)) }));
    add("room/page", inTurn, {
        config: 'last_value: { subject: "room.*", history: 100 }',
        to: "http",
        fill: () => history.map(natsPublish),
        request: (/** @type {number} */ i) => httpHead(`GET /subscribe?subject=room.${rooms[i % 100]}&before=now`, {}),
        answer: "\r\n0\r\n\r\n",
        peers: {
            valkey: {
                from: "redis",
                to: "redis",
                fill: () => history.map(({ subject, payload }) => resp("XADD", subject, "*", "d", payload)),
                request: (/** @type {number} */ i) =>
                    resp("XREVRANGE", `room.${rooms[i % 100]}`, "+", "-", "COUNT", 50) + resp("PING"),
                answer: "+PONG",
            },
        },
    });

    const json = { size: 4096, text: jsonOf(4096) };
    add("deliver/sse/4k-json", json, { to: "sse", peers: { "nats-server": { to: "nats" } } });
    add("publish/http-batch/4k-json", json, { from: "http-batch", peers: { "nats-server": { from: "nats" } } });
    add("publish/http/one-to-websocket", { load: singlePosts, round: 100, peers: { bun: {} } });
}

module.exports = { addRoomCases };
