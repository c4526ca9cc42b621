// answers: streamed answers.

import { POST_MESSAGE } from "./client.js";
import { call } from "./errors.js";

// The messages are { number, part }, numbered from 0 because a retry can repeat or reorder them, and finally
// { whole, stopped }.

const ANSWER_ATTEMPT_MS = 3000; // the next attempt may reach a node that does not hang
const ANSWER_RETRY_MS = 100;
const ANSWER_DEADLINE_MS = 30_000; // for all attempts to publish one message
const ANSWER_UNREPLICATED_MAX = 3; // attempts that end with 202; the next one may reach a node that is not partitioned
const ANSWER_HEARTBEAT_MS = 5000; // tells the readers that the backend is alive while the model thinks
const ANSWER_IDLE_MS = 15_000;

async function publishWithRetries(client, subject, content, headers) {
    const message = { subject, data: JSON.stringify(content), headers };
    const deadline = performance.now() + ANSWER_DEADLINE_MS;
    for (let unreplicated = 0; ;) {
        try {
            const { status } = await client[POST_MESSAGE](message, ANSWER_ATTEMPT_MS);
            if (status !== 202 || ++unreplicated === ANSWER_UNREPLICATED_MAX) return;
        } catch (error) {
            const isPermanent = error.status === 507 || (error.status < 500 && ![408, 429].includes(error.status));
            if (isPermanent || client.state === "closed" || performance.now() > deadline) {
                if (unreplicated > 0) return; // one node has the message
                throw error;
            }
        }
        await new Promise((resolve) => setTimeout(resolve, ANSWER_RETRY_MS));
    }
}

export async function streamAnswer(client, subject, parts) {
    let [whole, unsent, number, stopped, sending] = ["", "", 0, true, Promise.resolve()];
    function sendUnsent(isHeartbeat) {
        // parts are merged while a node is slow, so the answer keeps its speed
        sending = sending.then(async () => {
            // a failure skips the later parts, which no reader could show
            const part = unsent;
            unsent = "";
            if (part || isHeartbeat) await publishWithRetries(client, subject, { number: number++, part });
        });
        sending.catch(() => {}); // handled below
    }
    const heartbeat = setInterval(() => sendUnsent(true), ANSWER_HEARTBEAT_MS);
    heartbeat.unref?.(); // Node.js may exit although <parts> never ends
    try {
        for await (const part of parts) {
            if (typeof part !== "string") throw new TypeError("the parts of an answer must be strings");
            whole += part;
            unsent += part;
            sendUnsent(false);
        }
        stopped = false;
    } finally {
        clearInterval(heartbeat);
        await sending.catch(console.error); // the whole text makes up for lost parts
        await publishWithRetries(client, subject, { whole, stopped }, { "Nats-Rollup": "sub" });
    }
    return whole;
}

export function watchAnswer(client, subject, onchange) {
    const parts = [];
    let [text, next, timer] = ["", 0, undefined];
    const subscription = client.subscribe(subject, ({ data }) => {
        const { number, part, whole, stopped } = JSON.parse(data);
        if (whole !== undefined) {
            stop();
            return onchange(whole, stopped ? "stopped" : "done");
        }
        parts[number] = part;
        if (number !== next) return; // it is early, or a duplicate
        while (next in parts) text += parts[next++];
        expectMore();
        return onchange(text, "writing");
    });
    function expectMore() {
        clearTimeout(timer);
        timer = setTimeout(() => client.state !== "closed" && call(onchange, text, "incomplete"), ANSWER_IDLE_MS);
    }
    function stop() {
        clearTimeout(timer);
        subscription.close();
    }
    expectMore();
    return stop;
}
