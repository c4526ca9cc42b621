"use strict";
// The streamed answers of natter.js: parts, sizes, states, stops, and the client of 1.1.0.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { describe, it } = require("node:test");
const { pause, until } = require("../../support/harness");
const { tokenEntry, tokenOf } = require("../../support/js/tokens.js");
const { importText, startWithClient } = require("./served_client.js");

const CONFIG = `
    authorization { timeout: 45, users: [ { user: backend, password: x } ], tokens: [ ${tokenEntry(`permissions {
        subscribe: [ "answer.*.*", "plain.*" ], publish: "answer.{{sub}}.*.stop" }`)} ] }
    last_value: [ { subject: "answer.>", history: 20000 }, { subject: "short.*", history: 10 } ]`;

// watch() returns the latest { text, state, parts, error } of an answer, with the list of all its <changes>.
async function start(t, options, config = CONFIG) {
    const site = await startWithClient(t, config, options);
    const backend = site.connect();
    function watch(subject, natter = site.connect(), { watchAnswer } = site) {
        const answer = { changes: [] };
        const onchange = (text, state, details) => {
            Object.assign(answer, { text, state }, details);
            answer.changes.push(`${state}: ${text}`);
        };
        t.after(watchAnswer(natter, subject, onchange));
        const reaches = (state, text) =>
            until(
                () => answer.state === state && (text === undefined || answer.text === text),
                `${subject} is ${state}`,
            );
        return Object.assign(answer, { reaches });
    }
    return { ...site, backend, watch, stream: (subject, source) => site.streamAnswer(backend, subject, source) };
}

describe("a streamed answer", { concurrency: 3 }, () => {
    it("keeps strings and JSON values in order, for a live and a late reader", async (t) => {
        const { stream, watch } = await start(t);
        const call = { tool: "weather" };
        const parts = ["ab", { tool: "weather" }, null, 7, "c"];
        const live = watch("answer.ann.1");
        async function* write() {
            yield* ["a", "b", call, null, 7, "c"];
            call.tool = "changed";
            await live.reaches("writing", "abc");
            assert.deepEqual(live.parts, parts);
        }
        assert.equal(await stream("answer.ann.1", write()), "abc");
        for (const answer of [live, watch("answer.ann.1")]) {
            await answer.reaches("done", "abc");
            assert.deepEqual(answer.parts, parts);
        }
        for (const part of [undefined, new Uint8Array(1), () => {}])
            await assert.rejects(stream("answer.ann.2", [part]), TypeError);
    });

    it("finds the end and the stop that a node has reported only as a gap", async (t) => {
        const site = await start(t);
        const gaps = [];
        // The first subscription gets no message, like a reader whose node fetches them after a partition.
        function missingMessages(client) {
            const { subscribe } = client;
            client.subscribe = (subject, options) => {
                client.subscribe = subscribe;
                return client.subscribe(subject, options, () => gaps.push(options.ongap));
            };
            return client;
        }
        const answer = site.watch("answer.ann.1", missingMessages(site.connect()));
        await answer.reaches("waiting");
        async function* write(signal) {
            yield "a";
            await site.stopAnswer(site.backend, "answer.ann.1");
            await until(() => gaps.splice(0).forEach((ongap) => ongap?.()) ?? signal.aborted, "the writer stops");
        }
        await site.streamAnswer(missingMessages(site.connect()), "answer.ann.1", write);
        await until(() => gaps.splice(0).forEach((ongap) => ongap?.()) ?? answer.state === "stopped", "it ends");
    });

    it("is not incomplete because its reader gets old slices again after a gap", async (t) => {
        const { connect, watch } = await start(t, { constants: { ANSWER_IDLE_MS: 600_000 } });
        const first = JSON.stringify({ number: 0, part: "a" });
        const slice = (offset, end) => ({ slice: "s", offset, total: first.length, text: first.slice(offset, end) });
        const history = [
            { data: JSON.stringify(slice(0, 5)), stored: true, ageMs: 900_000 },
            { data: JSON.stringify(slice(5)), stored: true, ageMs: 900_000 },
            { data: JSON.stringify({ number: 1, part: "b" }), stored: true, ageMs: 0 },
        ];
        const [natter, gaps] = [connect(), []];
        const { subscribe } = natter;
        natter.subscribe = (subject, options, onmessage) => {
            function onlive() {
                history.forEach(onmessage);
                options.onlive();
                gaps.push(options.ongap);
            }
            return subscribe.call(natter, subject, { ...options, onlive }, onmessage);
        };
        const answer = watch("answer.ann.1", natter);
        await until(() => gaps.length === 1);
        gaps[0]();
        await until(() => gaps.length === 2);
        assert.deepEqual(answer.changes, ["writing: ab"]);
    });

    it("joins the parts that follow each other closely", async (t) => {
        const { backend, stream, watch } = await start(t, { constants: { ANSWER_BATCH_MS: 1000 } });
        const answer = watch("answer.ann.1");
        async function* write() {
            const begunAt = performance.now();
            for (let i = 0; i < 100; i++) yield pause(10).then(() => "a");
            await answer.reaches("writing", "a".repeat(100));
            const { messages } = await backend.history("answer.ann.1", { limit: 1000 });
            assert.ok(messages.length <= (performance.now() - begunAt) / 1000 + 1, `${messages.length} messages`);
        }
        await stream("answer.ann.1", write());
    });

    it("reaches a late reader in one change, even if it has outgrown its history", async (t) => {
        const { stream, watch } = await start(t, { constants: { ANSWER_BATCH_MS: 1, CHECKPOINT_MESSAGES_MIN: 5 } });
        const live = watch("short.1");
        async function* write() {
            let text = "";
            for (let i = 0; i < 33; i++) {
                yield `${i} `;
                await live.reaches("writing", (text += `${i} `));
            }
            const late = watch("short.1");
            await until(() => late.state);
            assert.deepEqual(late.changes, [`writing: ${text}`]);
        }
        await stream("short.1", write());
    });

    it("has a state of its own for each reason why no text comes", async (t) => {
        const { backend, connect, stream, watch } = await start(t, { constants: { ANSWER_IDLE_MS: 2000 } });
        const ann = connect({ token: tokenOf("ann") });
        const [refused, unstored, waiting] = ["short.1", "plain.1", "answer.ann.1"].map((name) => watch(name, ann));
        await backend.publish("answer.ann.2", JSON.stringify({ number: 0, part: "a" }));
        await watch("answer.ann.2", ann).reaches("incomplete", "a");
        const late = watch("answer.ann.2", ann);
        await until(() => late.state);
        assert.deepEqual(
            [refused, unstored, waiting, late].map(({ changes }) => changes),
            [["refused: "], ["unstored: "], ["waiting: "], ["incomplete: a"]],
        );
        assert.match(refused.error.message, /Permissions Violation/);
        assert.match(unstored.error.message, /add a last_value rule/);

        function* fail() {
            yield "a";
            throw new Error("a secret of the backend");
        }
        await assert.rejects(stream("answer.ann.1", fail()), /secret/);
        await waiting.reaches("failed", "a");
        assert.doesNotMatch(waiting.error.message, /secret/);
    });

    it("is not incomplete because its reader's connection hangs", async (t) => {
        const constants = { ANSWER_IDLE_MS: 5000, ANSWER_HEARTBEAT_MS: 200, SILENCE_MS: 3000 };
        const { connect, stream, watch } = await start(t, { constants });
        let [isDeaf, sockets] = [false, 0];
        class DeafSocket extends WebSocket {
            #isFirst = ++sockets === 1;
            set onmessage(listener) {
                super.onmessage = (event) => (isDeaf && this.#isFirst) || listener(event);
            }
        }
        const answer = watch("answer.ann.1", connect({ WebSocket: DeafSocket }));
        async function* write() {
            yield "a";
            await answer.reaches("writing", "a");
            isDeaf = true;
            yield "b";
            await answer.reaches("writing", "ab");
        }
        await stream("answer.ann.1", write());
        assert.ok(sockets > 1 && !answer.changes.includes("incomplete: a"), answer.changes.join());
    });

    it("is stopped only by a user with the permission, even if its source ignores the signal", async (t) => {
        const { connect, stopAnswer, stream, watch } = await start(t, { count: 2 });
        const [ann, bob] = ["ann", "bob"].map((name) => connect({ token: tokenOf(name) }));
        const answer = watch("answer.ann.1", bob);
        let signal;
        const written = stream("answer.ann.1", async function* write(given) {
            signal = given;
            yield "a";
            await new Promise(() => {});
        });
        await answer.reaches("writing", "a");
        await assert.rejects(stopAnswer(bob, "answer.ann.1"), { status: 403 });
        assert.equal(signal.aborted, false);
        await stopAnswer(ann, "answer.ann.1");
        assert.deepEqual([await written, signal.aborted], ["a", true]);
        await answer.reaches("stopped", "a");
    });

    it("is stopped before it has begun, and does not begin if a stop could get lost", async (t) => {
        const { connect, stopAnswer, stream, watch } = await start(t);
        await stopAnswer(connect({ token: tokenOf("ann") }), "answer.ann.1");
        const aborted = [];
        const write = (signal) => aborted.push(signal.aborted) && ["a"];
        assert.equal(await stream("answer.ann.1", write), "");
        await watch("answer.ann.1").reaches("stopped", "");
        await assert.rejects(stream("short.1", write), /history for short\.1\.stop/);
        await watch("short.1").reaches("failed", "");
        assert.deepEqual(aborted, [true]);
    });

    const older = spawnSync("git", ["show", "3e3cf6985:lib/js/natter.js"], { cwd: __dirname, encoding: "utf8" });
    for (const side of ["reader", "writer"]) {
        it(
            `works with a ${side} of 1.1.0`,
            { skip: older.status !== 0 && "the git history lacks 1.1.0" },
            async (t) => {
                const site = await start(t, { constants: { ANSWER_BATCH_MS: 1, CHECKPOINT_MESSAGES_MIN: 2 } });
                const old = await importText(older.stdout);
                const oldClient = site.connect({}, old);
                const watch = (subject) =>
                    side === "reader" ? site.watch(subject, oldClient, old) : site.watch(subject);
                const stream = side === "reader" ? site.stream : (...args) => old.streamAnswer(oldClient, ...args);
                const live = watch("answer.ann.1");
                const long = "x".repeat(900_000);
                async function* write() {
                    for (const [i, letter] of [..."abcdef"].entries()) {
                        if (side === "reader") yield { tool: letter };
                        yield letter;
                        await live.reaches("writing", "abcdef".slice(0, i + 1));
                    }
                    await watch("answer.ann.1").reaches("writing", "abcdef");
                }
                await stream("answer.ann.1", write());
                for (const answer of [live, watch("answer.ann.1")]) await answer.reaches("done", "abcdef");
                await stream("answer.ann.2", [long]);
                await watch("answer.ann.2").reaches("done", long);
                function* fail() {
                    yield "a";
                    throw new Error("no model");
                }
                await assert.rejects(stream("answer.ann.3", fail()), /no model/);
                await watch("answer.ann.3").reaches("stopped", "a");
            },
        );
    }
});

// These keep this process busy for seconds, so nothing runs beside them.
describe("a large answer", () => {
    for (const limit of ["1mb", "64kb"]) {
        it(`can have 5 MB, and a value of 2 MB, with a max_payload of ${limit}`, async (t) => {
            const { stream, watch } = await start(t, {}, `max_payload: ${limit}\n${CONFIG}`);
            const words = Array.from({ length: 5000 }, (_, i) => `${i}"😀`.padEnd(1000, "x"));
            const [text, value] = [words.join(""), { image: "é".repeat(1e6) }];
            const live = watch("answer.ann.1");
            async function* write() {
                yield* [...words, value];
                await until(() => live.parts?.length === 2);
            }
            await stream("answer.ann.1", write());
            for (const answer of [live, watch("answer.ann.1")]) {
                await answer.reaches("done");
                assert.ok(answer.text === text && answer.parts[1].image === value.image);
            }
        });
    }
});
