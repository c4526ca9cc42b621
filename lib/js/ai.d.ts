import type { ChatRequestOptions, ChatTransport, UIMessage, UIMessageChunk } from "ai";
import type { Client, Refusal, Subscription } from "./natter.js";

export interface ChatTransportOptions<M extends UIMessage = UIMessage> {
    /** The start of the subjects of all chats, such as `chat.${encodeClaim(user)}`. */
    prefix: string;
    /** Selects the last messages to send, if the worker loads the others from a database. The default is all. */
    prepareMessages?: (messages: M[]) => M[];
    /** An answer fails unless it begins within this time. The default is 60,000; keep it above the queue's max_wait. */
    waitMs?: number;
}

/** The part of the result of useChat() that follow() needs. */
export interface FollowedChat<M extends UIMessage = UIMessage> {
    id: string;
    setMessages(update: (messages: M[]) => M[]): void;
    sendMessage(message: undefined, options: ChatRequestOptions): unknown;
    stop(): Promise<void>;
}

/** Sends the questions of useChat() to serveChats(), and receives the answers. */
export class NatterChatTransport<M extends UIMessage = UIMessage> implements ChatTransport<M> {
    constructor(natter: Client, options: ChatTransportOptions<M>);
    sendMessages: ChatTransport<M>["sendMessages"];
    reconnectToStream: ChatTransport<M>["reconnectToStream"];
    /**
     * Shows the latest question and its answer in the chat, and each later one, whichever tab has asked.
     * Call it in an effect of the component that calls useChat(). Returns a function that stops following.
     */
    follow(chat: FollowedChat<M>): () => void;
}

/** Only `prefix` and `chatId` are checked against the user's permissions. The user can forge everything else. */
export interface ChatRequest<M extends UIMessage = UIMessage> {
    /** That of the user's transport. */
    prefix: string;
    /** Encoded like a claim. */
    chatId: string;
    messages: M[];
    trigger: "submit-message" | "regenerate-message";
    body?: object;
    metadata?: unknown;
    /** Aborted when a user stops the answer, which may have happened already. */
    abortSignal: AbortSignal;
}

export type ChatChunks = ReadableStream<UIMessageChunk> | AsyncIterable<UIMessageChunk>;

export interface ServeOptions {
    /** Matches the prefixes of the transports, such as "chat.*". */
    prefix: string;
    /** The workers' queue group. */
    queue: string;
    onlive?: () => void;
    onrefused?: (refusal: Refusal) => void;
}

/** Answers the questions of NatterChatTransport, with a stream such as that of toUIMessageStream(). */
export function serveChats<M extends UIMessage = UIMessage>(
    natter: Client,
    options: ServeOptions,
    answer: (request: ChatRequest<M>) => ChatChunks | Promise<ChatChunks>,
): Subscription;
