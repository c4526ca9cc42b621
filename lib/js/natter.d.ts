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
}

export interface ConnectOptions {
    /** The node's WebSocket port, or a proxy. The default is "/", or the directory from which a node served the client. */
    url?: string | URL;
    /** A function is called before the token expires, and after a refusal. It may refresh a cookie and return nothing. */
    token?: string | ((request: TokenRequest) => string | void | Promise<string | void>);
    /** For backends that authenticate with a password instead of a token. */
    user?: string;
    pass?: string;
    /** "include" sends cookies to another origin. */
    credentials?: "omit" | "same-origin" | "include";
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

export interface PublishOptions {
    headers?: Record<string, string>;
    /** A stored subject ignores the message if it has had this id from the same user in the last two minutes. */
    id?: string | null;
    /** Required under a versioned rule, which ignores the message unless its version is the highest so far. */
    version?: number | bigint;
}

export interface Subscription {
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
    /** Returns the text of the first reply. Rejects with a RequestError. */
    request(subject: string, data?: Payload, options?: RequestOptions): Promise<string>;
    close(): void;
}

export function connect(options?: ConnectOptions): Client;

/**
 * "incomplete": the next part has not arrived for 15 seconds. The answer may still continue.
 * "stopped": the answer has ended early, because its source was aborted or has failed.
 */
export type AnswerState = "writing" | "incomplete" | "stopped" | "done";

/** Publishes a text while it is being generated, and resolves with all of it. Use a new subject for each answer. */
export function streamAnswer(
    client: Client,
    subject: string,
    parts: AsyncIterable<string> | Iterable<string>,
): Promise<string>;

/** Reports the text so far after each change. Returns a function that stops watching. */
export function watchAnswer(
    client: Client,
    subject: string,
    onchange: (text: string, state: AnswerState) => void,
): () => void;
