// A mock model, so that the example needs no API key. Replace `model` with that of any provider of the AI SDK.

import { setTimeout } from "node:timers/promises";
import { tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { z } from "zod";

type Call = Parameters<MockLanguageModelV4["doStream"]>[0];
type Stream = Awaited<ReturnType<MockLanguageModelV4["doStream"]>>["stream"];
type Chunk = Stream extends ReadableStream<infer Item> ? Item : never;

const WORD_MS = 50;

export const tools = {
    weather: tool({
        description: "Returns the weather in a city",
        inputSchema: z.object({ city: z.string() }),
        execute: ({ city }) => ({ city, celsius: 21 }),
    }),
};

async function* write(kind: "text" | "reasoning", text: string, signal?: AbortSignal): AsyncGenerator<Chunk> {
    yield { type: `${kind}-start`, id: kind };
    for (const delta of text.split(/(?= )/))
        yield await setTimeout(WORD_MS, { type: `${kind}-delta` as const, id: kind, delta }, { signal });
    yield { type: `${kind}-end`, id: kind };
}

function finish(unified: "stop" | "tool-calls"): Chunk {
    const inputTokens = { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 };
    const usage = { inputTokens, outputTokens: { total: 0, text: 0, reasoning: 0 } };
    return { type: "finish", finishReason: { unified, raw: undefined }, usage };
}

async function* answer({ prompt, abortSignal }: Call): AsyncGenerator<Chunk> {
    const last = prompt.at(-1);
    const question =
        last?.role === "user" ? last.content.map((part) => ("text" in part ? part.text : "")).join(" ") : "";
    if (last?.role === "tool") {
        yield* write("text", "It is 21 degrees in Lisbon.", abortSignal);
    } else if (/weather/i.test(question)) {
        yield* write("reasoning", "The weather tool can tell me that.", abortSignal);
        yield { type: "tool-call", toolCallId: crypto.randomUUID(), toolName: "weather", input: '{"city":"Lisbon"}' };
        return yield finish("tool-calls");
    } else if (/fail/i.test(question)) {
        yield* write("text", "This answer is about to", abortSignal);
        return yield { type: "error", error: "the mock model fails on request" };
    } else {
        const length = Math.min(Number(/\d+/.exec(question)?.[0] ?? 300), 10_000);
        const numbers = Array.from({ length }, (_, i) => i + 1).join(" ");
        yield* write("text", `I count, so that you can see that nothing gets lost: ${numbers}.`, abortSignal);
    }
    yield finish("stop");
}

export const model = new MockLanguageModelV4({
    async doStream(call) {
        const chunks = answer(call);
        const stream = new ReadableStream<Chunk>({
            async pull(controller) {
                const { done, value } = await chunks.next();
                if (done) controller.close();
                else controller.enqueue(value);
            },
        });
        return { stream };
    },
});
