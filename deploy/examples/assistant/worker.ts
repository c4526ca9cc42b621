import { convertToModelMessages, isStepCount, streamText, toUIMessageStream } from "ai";
import { connect } from "natter-client";
import { serveChats } from "natter-client/ai";
import { model, tools } from "./model.ts";

const natter = connect({ url: process.env.NATTER_URLS!.split(","), user: "worker", pass: process.env.WORKER_PASSWORD });
process.on("SIGTERM", () => natter.drain()); // finishes the running answers, and then exits

serveChats(natter, { prefix: "chat.*", queue: "workers" }, async ({ chatId, messages, abortSignal }) => {
    console.log(`Worker ${process.pid} answers in chat ${chatId}.`);
    const prompt = await convertToModelMessages(messages, { ignoreIncompleteToolCalls: true });
    const { stream } = streamText({ model, tools, messages: prompt, stopWhen: isStepCount(5), abortSignal });
    return toUIMessageStream({ stream, tools, onError: () => "The model has failed." });
});
