import type { ReactNode } from "react";
import type {
    AnswerDetails,
    AnswerState,
    Client,
    ConnectOptions,
    Message,
    PresenceOptions,
    Refusal,
    RequestError,
    State,
    SubscribeOptions,
} from "./natter.js";

/**
 * Gives its descendants one client, and closes it when it unmounts. It reads the options once, except for the functions
 * `token` and `onstate`. When the user changes, change its `key`.
 */
export function NatterProvider(props: ConnectOptions & { children?: ReactNode }): ReactNode;

/** Returns the provider's client. Use it only in effects and event handlers, which do not run on the server. */
export function useNatter(): Client;

export function useConnectionState(): { state: State; error?: RequestError };

/** Without a pattern, a hook does not subscribe. */
export type Pattern = string | null | undefined;

export interface Progress {
    /** Whether the stored messages have arrived. This stays true while the client reconnects. */
    isLoaded: boolean;
    /** Set if the node has refused the pattern, or the option `as`. */
    error?: Refusal;
}

export interface MessagesOptions {
    /** The number of messages to keep. The default is 1,000. */
    limit?: number;
    /** The number of history messages to begin with. The default is `limit`. */
    last?: number;
}

/** Returns the history and the live messages, the oldest first. `hasGap` says that some may be missing. */
export function useMessages(
    pattern: Pattern,
    options?: MessagesOptions,
): Progress & { messages: readonly Message[]; hasGap: boolean };

/** Returns the last value of each subject. */
export function useValues(pattern: Pattern): Progress & { values: ReadonlyMap<string, string> };

export function usePresence(
    pattern: Pattern,
    options?: Pick<PresenceOptions, "as" | "value">,
): Progress & { members: ReadonlyMap<string, string> };

export function useCount(
    pattern: Pattern,
    options?: Pick<PresenceOptions, "as" | "value">,
): Progress & { count: number };

export function useAnswer<Part = unknown>(subject: Pattern): AnswerDetails<Part> & { text: string; state: AnswerState };

/** Calls the functions of the latest render, so they need not be stable. Only another pattern subscribes again. */
export function useSubscription(
    pattern: Pattern,
    options: Pick<SubscribeOptions, "load">,
    onmessage: (message: Message) => void,
): Progress;
