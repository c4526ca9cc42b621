import { useChat } from "@ai-sdk/react";
import { type UIMessage, getToolName, isToolUIPart } from "ai";
import { NatterChatTransport } from "natter-client/ai";
import { useConnectionState, useNatter } from "natter-client/react";
import { type SubmitEvent, useEffect, useMemo, useState } from "react";

const SUGGESTIONS = ["Count to 500", "What is the weather in Lisbon?", "Please fail"];

function Part({ part }: { part: UIMessage["parts"][number] }) {
    if (part.type === "text" || part.type === "reasoning") return <p className={part.type}>{part.text}</p>;
    if (!isToolUIPart(part)) return null;
    return (
        <p className="tool">
            {getToolName(part)}({JSON.stringify(part.input)}) → {JSON.stringify(part.output) ?? "…"}
        </p>
    );
}

export function Chat({ id }: { id: string }) {
    const natter = useNatter();
    const transport = useMemo(() => new NatterChatTransport(natter, { prefix: "chat.ann" }), [natter]);
    const { messages, setMessages, sendMessage, regenerate, stop, status, error } = useChat({ id, transport });
    useEffect(
        () => transport.follow({ id, setMessages, sendMessage, stop }),
        [transport, id, setMessages, sendMessage, stop],
    );
    const { state } = useConnectionState();

    const [draft, setDraft] = useState("");
    const isBusy = status === "submitted" || status === "streaming";
    function submit(event: SubmitEvent) {
        event.preventDefault();
        if (isBusy || !draft.trim()) return;
        sendMessage({ text: draft });
        setDraft("");
    }

    return (
        <>
            <header>
                <h1>Assistant</h1>
                <output className={state}>{state}</output>
                <button onClick={() => (location.hash = Date.now().toString(36))}>New chat</button>
            </header>
            <main tabIndex={0}>
                <div role="log" aria-busy={isBusy}>
                    {messages.length === 0 && (
                        <div className="suggestions">
                            <p>Ask something. Then reload, open a second tab, or kill a node.</p>
                            {SUGGESTIONS.map((text) => (
                                <button key={text} onClick={() => sendMessage({ text })}>
                                    {text}
                                </button>
                            ))}
                        </div>
                    )}
                    {messages.map(({ id, role, parts }) => (
                        <article key={id} className={role} aria-label={role}>
                            {parts.map((part, i) => (
                                <Part key={i} part={part} />
                            ))}
                        </article>
                    ))}
                    {status === "submitted" && <p className="reasoning">Waiting for the answer…</p>}
                    {error && (
                        <div role="alert">
                            <p>{error.message}</p>
                            <button onClick={() => regenerate()}>Try again</button>
                        </div>
                    )}
                </div>
            </main>
            <form onSubmit={submit}>
                <input
                    aria-label="Question"
                    placeholder="Ask a question"
                    autoFocus
                    value={draft}
                    onChange={(event) => setDraft(event.target.value)}
                />
                {isBusy ? (
                    <button key="stop" type="button" onClick={stop}>
                        Stop
                    </button>
                ) : (
                    <button key="send">Send</button>
                )}
            </form>
        </>
    );
}
