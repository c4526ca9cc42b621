export type State = "connecting" | "live" | "reconnecting" | "unauthorized" | "closed";

export type Payload = string | Uint8Array;

export interface RequestError extends Error {
    /** The HTTP status, if there was a response; 401 if authentication failed. */
    status?: number;
}

export interface Refusal extends Error {
    subject: string;
    reason: string;
}

export interface TokenRequest {
    /** The patterns and subjects that the client uses. The user can forge them, so the issuer must check each one. */
    subjects: string[];
    /** A node has refused the last token, or something under it. Do not return a cached one. */
    fresh: boolean;
}

export interface ConnectOptions {
    /**
     * The WebSocket port of one or more nodes, or a proxy. The default is "/", or the directory from which a node
     * served the client.
     */
    url?: string | URL | (string | URL)[];
    /** A function is called before the token expires, and after a refusal. It may refresh a cookie and return nothing. */
    token?: string | ((request: TokenRequest) => string | void | Promise<string | void>);
    /** For backends that authenticate with a password instead of a token. */
    user?: string;
    pass?: string;
    /** "include" sends cookies to another origin. */
    credentials?: "omit" | "same-origin" | "include";
    /** Opens the WebSocket for publish() even without subscriptions, and closes it when it has been idle for 1 s. */
    publishOver?: "websocket";
    /** Replaces the global WebSocket, for example by the class of the package "ws". */
    WebSocket?: new (url: string) => unknown;
    onstate?: (state: State, error?: RequestError) => void;
}

export interface Message {
    subject: string;
    /** The payload as UTF-8 text. */
    data: string;
    /** The same payload, unchanged. It shares its ArrayBuffer with other messages: slice() returns a copy. */
    bytes: Uint8Array;
    /** Set for history messages. Pass it as `after` to resume after this message. */
    id?: string;
    /** The last value of each header. */
    headers: Record<string, string>;
    /** All headers in their order, including repeated ones. */
    headerList: [name: string, value: string][];
    /** The reply subject of a request. */
    reply?: string;
    /** Whether the message comes from the history or is a last value. */
    stored: boolean;
    /** 0 for a live message. */
    ageMs: number;
}

export interface SubscribeOptions {
    /** Number of history messages to replay first. The default is all. */
    last?: number;
    /** In place of `last`: the id of a message, or the header Nats-Event-Id of a publish. */
    after?: string | null;
    /** Joins this queue group, whose members share the live messages. */
    queue?: string;
    /**
     * Fetches and applies a snapshot, while the subscription holds later messages back. It is called again after a gap,
     * or if it fails. The signal is aborted when the snapshot is no longer needed.
     */
    load?: (request: { signal: AbortSignal }) => unknown;
    /** Called when catch-up is complete: at the start, and after each interruption. */
    onlive?: () => void;
    /** Called if history messages may be missing. */
    ongap?: () => void;
    /** Called before the first `onlive` if messages were removed from the middle of the history that has arrived. */
    onincomplete?: () => void;
    /** Called if the node rejects the pattern, which ends the subscription. */
    onrefused?: (refusal: Refusal) => void;
    /** Called when a value is deleted. Use it only if all matching subjects are stored. */
    ondeleted?: (event: { subject: string; reason: string }) => void;
}

export interface HistoryOptions {
    /** The id of the oldest message that you have, or `before` of the last page. By default, the page has the newest. */
    before?: string;
    /** The default is 50. */
    limit?: number;
}

export interface Page {
    /** The oldest first. */
    messages: Message[];
    /** Set if older messages are stored. Pass it as `before` to get them. */
    before?: string;
    /** Set otherwise: whether older messages have never existed, were removed, or may have been removed long ago. */
    end?: "beginning" | "trimmed" | "unknown";
    /** Whether messages that were newer than the oldest one of this page have been removed. */
    incomplete: boolean;
}

export interface PresenceOptions {
    /** The subject that this client holds. */
    as?: string;
    /** Its value: "online" by default. */
    value?: string;
    onrefused?: (refusal: Refusal) => void;
}

export interface RequestOptions {
    headers?: Record<string, string>;
    timeoutMs?: number;
}

export interface ReplyOptions {
    headers?: Record<string, string>;
}

export interface PublishOptions {
    headers?: Record<string, string>;
    /** A stored subject ignores the message if it has had this id from the same user in the last two minutes. */
    id?: string | null;
    /** Required under a versioned rule, which ignores the message unless its version is the highest so far. */
    version?: number | bigint;
}

export interface Subscription {
    /** Its place in the history, for the option `after`. Once it is live, this is set if the pattern has a history. */
    readonly id: string | undefined;
    /** Takes no further messages, waits for the handlers of a queue group, and closes the subscription. */
    drain(): Promise<void>;
    close(): void;
}

export interface Client {
    readonly state: State;
    subscribe(pattern: string, onmessage: (message: Message) => void): Subscription;
    subscribe(pattern: string, options: SubscribeOptions, onmessage: (message: Message) => void): Subscription;
    presence(pattern: string, onmembers: (members: Map<string, string>) => void): Subscription;
    presence(
        pattern: string,
        options: PresenceOptions,
        onmembers: (members: Map<string, string>) => void,
    ): Subscription;
    /** Reports the number of stored values that match, and each change, at most once per second. */
    count(pattern: string, oncount: (count: number) => void): Subscription;
    count(pattern: string, options: PresenceOptions, oncount: (count: number) => void): Subscription;
    /** Fetches one page of a history. Rejects with a RequestError. */
    history(pattern: string, options?: HistoryOptions): Promise<Page>;
    /** Rejects with a RequestError. */
    publish(subject: string, data?: Payload, options?: PublishOptions): Promise<void>;
    /** Replies to a request or a job. Does nothing if the message has no reply subject. */
    reply(message: Message, data?: Payload, options?: ReplyOptions): Promise<void>;
    /** Returns the text of the first reply. Rejects with a RequestError. */
    request(subject: string, data?: Payload, options?: RequestOptions): Promise<string>;
    /** Drains the subscriptions in queue groups, waits for all publishes, and closes the client. */
    drain(): Promise<void>;
    close(): void;
}

export function connect(options?: ConnectOptions): Client;

/** Escapes a claim, such as a user name, as nodes do in permissions. The result is one token of a subject. */
export function encodeClaim(claim: string | number): string;

/**
 * - "waiting": the answer has not begun, or has expired.
 * - "writing": its writer is alive.
 * - "incomplete": its writer has been silent for 15 seconds, and has probably crashed. The answer may still continue.
 * - "unstored": its subject has no history, so parts can be missing.
 *
 * These are final:
 *
 * - "done": it is complete.
 * - "stopped": a user has stopped it, or its source was aborted.
 * - "failed": its source has thrown another error.
 * - "refused": the node has refused the subscription.
 */
export type AnswerState = "waiting" | "writing" | "incomplete" | "unstored" | "done" | "stopped" | "failed" | "refused";

export interface AnswerDetails<Part = unknown> {
    /** All parts so far, in which adjacent strings are joined. */
    parts: Part[];
    /** Explains the states "incomplete", "unstored", "failed" and "refused". */
    error?: Error;
}

/** Strings, and other values that JSON can represent. */
export type AnswerSource = AsyncIterable<unknown> | Iterable<unknown>;

/**
 * Publishes an answer while it is being generated, and resolves with its text. Use a new subject for each answer.
 * To support stopAnswer(), pass a function that returns the parts.
 */
export function streamAnswer(
    client: Client,
    subject: string,
    source: AnswerSource | ((signal: AbortSignal) => AnswerSource | Promise<AnswerSource>),
): Promise<string>;

/** Reports the answer so far after each change. Returns a function that stops watching. */
export function watchAnswer<Part = unknown>(
    client: Client,
    subject: string,
    onchange: (text: string, state: AnswerState, details: AnswerDetails<Part>) => void,
): () => void;

/** Stops an answer, even one that has not begun. It needs the permission to publish to `${subject}.stop`. */
export function stopAnswer(client: Client, subject: string): Promise<void>;
