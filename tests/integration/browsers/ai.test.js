"use strict";
// natter-client/ai with the AI SDK's own Chat, without a browser, at the node of docs/guides/ai-chats.md.

const assert = require("node:assert/strict");
const { describe, it } = require("node:test");
const { Chat } = require("@ai-sdk/react");
const { lastAssistantMessageIsCompleteWithToolCalls } = require("ai");
const { NatterChatTransport, serveChats } = require("../../../lib/js/ai.js");
const { connect } = require("../../../lib/js/natter.js");
const { until } = require("../../support/harness");
const { sign, startGuideNode } = require("./guide");

const text = (delta) => [
    { type: "text-start", id: "t" },
    ...Array.from(delta, (delta) => ({ type: "text-delta", id: "t", delta })),
    { type: "text-end", id: "t" },
];
const step = (...chunks) => [{ type: "start" }, { type: "start-step" }, ...chunks, { type: "finish-step" }];
const partsOf = ({ parts }) => parts.flatMap((part) => part.text ?? part.output ?? []).join("+");
const shows = (chat, expected, status = "ready") =>
    until(() => chat.messages.map(partsOf).join() === expected && chat.status === status).catch(() =>
        assert.deepEqual([chat.messages.map(partsOf).join(), chat.status], [expected, status], chat.error),
    );

// serve(answer) starts a worker, and returns its requests. open() returns a Chat of Ann with its <unmount>.
async function start(t) {
    const url = await startGuideNode(t, "ai-chats");
    function client(options) {
        const natter = connect({ url, ...options });
        t.after(() => natter.close());
        return natter;
    }
    function serve(answer, natter = client({ user: "worker", pass: "example" })) {
        const requests = [];
        serveChats(
            natter,
            { prefix: "chat.*", queue: "workers" },
            (request) => requests.push(request) && answer(request),
        );
        return requests;
    }
    function open({ natter = client({ token: sign(3600) }), follows = true, transport: options, ...init } = {}) {
        const transport = new NatterChatTransport(natter, { prefix: "chat.ann", ...options });
        const chat = new Chat({ id: "a.1", transport, ...init });
        const { id, sendMessage, stop } = chat;
        const setMessages = (update) => (chat.messages = update(chat.messages));
        const unfollow = follows ? transport.follow({ id, setMessages, sendMessage, stop }) : () => {};
        return Object.assign(chat, { unmount: () => Promise.all([stop(), unfollow()]) });
    }
    return { client, serve, open };
}

// Returns an answer that writes "a", waits for release(), and writes "b".
function pausing() {
    const { promise, resolve: release } = Promise.withResolvers();
    async function* answer() {
        yield* [{ type: "start" }, ...text("a")];
        yield* await promise.then(() => text("b"));
    }
    return { answer, release };
}

// The first subscription to a subject that ends with <suffix> gets a gap in place of each message, as it does if its
// node fetches them after a partition. Resolves when that subscription is live.
function reportOnlyGaps(natter, suffix) {
    const { subscribe } = natter;
    return new Promise((onlive) => {
        natter.subscribe = (subject, options, onmessage) => {
            if (!subject.endsWith(suffix)) return subscribe.call(natter, subject, options, onmessage);
            natter.subscribe = subscribe;
            return natter.subscribe(subject, { ...options, onlive }, () => options.ongap?.());
        };
    });
}

describe("NatterChatTransport", { concurrency: 2 }, () => {
    it("continues a message once after a tool that runs in both tabs, and a reload keeps its start", async (t) => {
        const { open, serve } = await start(t);
        const call = { type: "tool-input-available", toolCallId: "1", toolName: "locate", input: {} };
        const requests = serve(({ messages }) =>
            messages.length === 1 ? step(...text("where?"), call) : step(...text("ah")),
        );
        const calls = [];
        function openWithTool() {
            const onToolCall = ({ toolCall: { toolCallId } }) =>
                void calls.push(() => chat.addToolOutput({ toolCallId, output: "here" }));
            const chat = open({ onToolCall, sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls });
            return chat;
        }
        const tabs = [openWithTool(), openWithTool()];
        await tabs[0].sendMessage({ text: "q" }, { body: { model: "small" } });
        await until(() => calls.length === 2 && tabs[1].status === "ready");
        for (const finishTool of calls) finishTool();
        for (const tab of tabs) await shows(tab, "q,where?+here+ah");
        tabs.push(openWithTool());
        await shows(tabs[2], "q,where?+here+ah");
        assert.equal(new Set(tabs.map(({ lastMessage }) => lastMessage.id)).size, 1);
        assert.deepEqual([requests.length, calls.length], [2, 2]);
        const { prefix, chatId, body, trigger } = requests[0];
        assert.deepEqual([prefix, chatId, body, trigger], ["chat.ann", "a~2E1", { model: "small" }, "submit-message"]);
    });

    it("answers a continuation once if two nodes have accepted it", async (t) => {
        const { client, serve } = await start(t);
        const served = [serve(() => step(...text("a"))), serve(() => step(...text("b")))];
        const sender = client({ user: "worker", pass: "example" });
        // One node would drop the second copy if both had the same message id.
        const question = JSON.stringify({ id: "m-2", messages: [{ id: "m", role: "assistant", parts: [] }] });
        await Promise.all([1, 2].map(() => sender.request("chat.ann.a.ask", question)));
        assert.equal(served.flat().length, 1);
    });

    it("stops a question that is still queued, in both tabs", async (t) => {
        const { open, serve } = await start(t);
        const tabs = [open(), open()];
        tabs[0].sendMessage({ text: "q" });
        await shows(tabs[1], "q", "submitted");
        await tabs[1].stop();
        await shows(tabs[0], "q");
        const requests = serve(({ abortSignal }) => (abortSignal.aborted ? [] : step(...text("too late"))));
        await until(() => requests.length > 0);
        assert.ok(requests[0].abortSignal.aborted);
    });

    it("follows a question that its node has reported only as a gap", async (t) => {
        const { client, open, serve } = await start(t);
        serve(() => step(...text("a")));
        const natter = client({ token: sign(3600) });
        const live = reportOnlyGaps(natter, ".ask");
        const follower = open({ natter });
        await live;
        await open().sendMessage({ text: "q" });
        await shows(follower, "q,a");
    });

    it("ends a queued question whose stop its node has reported only as a gap", async (t) => {
        const { client, open } = await start(t);
        const natter = client({ token: sign(3600) });
        const live = reportOnlyGaps(natter, ".stop");
        const tabs = [open({ natter }), open()];
        tabs[0].sendMessage({ text: "q" });
        await Promise.all([live, shows(tabs[1], "q", "submitted")]);
        await tabs[1].stop();
        await shows(tabs[0], "q");
    });

    it("lets the answer go on after an unmount, and resumes it without follow()", async (t) => {
        const { open, serve } = await start(t);
        const { answer, release } = pausing();
        const requests = serve(answer);
        const first = open();
        first.sendMessage({ text: "q" });
        await shows(first, "q,a", "streaming");
        await first.unmount();
        const second = open({ follows: false, messages: first.messages });
        second.resumeStream();
        await shows(second, "q,a", "streaming");
        release();
        await shows(second, "q,a+b");
        assert.equal(requests[0].abortSignal.aborted, false);
        const third = open({ follows: false });
        await third.resumeStream();
        await shows(third, "");
    });

    it("switches to a newer question of another tab, and adds it to the messages that a tab has", async (t) => {
        const { open, serve } = await start(t);
        const { answer } = pausing();
        const requests = serve(() => (requests.length === 1 ? answer() : step(...text("c"))));
        const first = open();
        first.sendMessage({ text: "q" });
        await shows(first, "q,a", "streaming");
        const transport = { prepareMessages: (messages) => messages.slice(-1) };
        await open({ follows: false, messages: first.messages, transport }).sendMessage({ text: "r" });
        await shows(first, "q,a,r,c");
        assert.deepEqual([requests[0].abortSignal.aborted, requests[1].messages.length], [false, 1]);
    });

    it("keeps a saved answer that the node has evicted, and reports one that was not saved", async (t) => {
        const { client, open } = await start(t);
        const question = { id: "q", role: "user", parts: [{ type: "text", text: "q" }] };
        const answer = { id: "a", role: "assistant", parts: [{ type: "text", text: "a" }] };
        const natter = client({ token: sign(3600) });
        await natter.publish("chat.ann.a~2E1.ask", JSON.stringify({ id: "1", messages: [question] }));
        // Both use one connection, so the second chat learns last that the answer is gone.
        const transport = { waitMs: -1 };
        const saved = open({ natter, transport, messages: [question, answer] });
        const unsaved = open({ natter, transport, messages: [question] });
        await shows(unsaved, "q", "error");
        await shows(saved, "q,a");
    });

    it("answers although the worker's subscription to the stop is late, and then obeys it", async (t) => {
        const { client, open, serve } = await start(t);
        t.mock.method(console, "error", () => {});
        const natter = client({ user: "worker", pass: "example" });
        const requests = serve(pausing().answer, natter);
        // A node that hangs does not confirm the subscription.
        const { subscribe } = natter;
        natter.subscribe = (subject, options, onmessage) =>
            subscribe.call(natter, subject, { ...options, onlive() {} }, onmessage);
        const chat = open();
        chat.sendMessage({ text: "q" });
        await shows(chat, "q,a", "streaming");
        await chat.stop();
        await until(() => requests[0].abortSignal.aborted);
    });

    it("answers a user before the questions that another one has queued", async (t) => {
        const { client, serve } = await start(t);
        const question = JSON.stringify({ id: "1", messages: [] });
        const [bob, ann] = ["bob", "ann"].map((user) => client({ token: sign(3600, user) }));
        for (let i = 0; i < 30; i++) await bob.publish(`chat.bob.${i}.ask`, question);
        await ann.publish("chat.ann.a.ask", question);
        const requests = serve(pausing().answer);
        await until(() => requests.length === 20);
        assert.ok(requests.some(({ prefix }) => prefix === "chat.ann"));
    });

    it("reports a missing worker, a missing permission and an exception of the worker", async (t) => {
        const { open, serve } = await start(t);
        async function errorOf(options) {
            const chat = open({ follows: false, ...options });
            await chat.sendMessage({ text: "q" });
            return chat.error.message;
        }
        assert.match(await errorOf({ transport: { waitMs: 100 } }), /no worker has begun/);
        assert.match(await errorOf({ transport: { prefix: "chat.bob" } }), /Permissions Violation/);
        serve(() => Promise.reject("an expected exception"));
        assert.equal(await errorOf(), "the answer has failed");
    });

    it("is served only with questions whose answers stay in their own chat", async (t) => {
        const { client, open, serve } = await start(t);
        const requests = serve(() => step(...text("a")));
        t.mock.method(console, "error", () => {}); // the worker logs each of these
        const ann = client({ token: sign(3600) });
        const questions = [
            "",
            "null",
            "{}",
            ...["a.b", "*", "", ["a"]].map((id) => JSON.stringify({ id, messages: [] })),
        ];
        // These are more than max_in_flight, so each must get a reply.
        for (let i = 0; i < 21; i++) await ann.publish("chat.ann.b.ask", questions[i % questions.length]);
        const chat = open();
        await chat.sendMessage({ text: "q" });
        await shows(chat, "q,a");
        assert.equal(requests.length, 1);
    });
});
