import { NatterProvider } from "natter-client/react";
import { StrictMode, useSyncExternalStore } from "react";
import { createRoot } from "react-dom/client";
import { Chat } from "./Chat.tsx";

async function fetchToken() {
    const response = await fetch("/token", { cache: "no-store" });
    if (!response.ok) throw new Error("no token");
    return response.text();
}

function onHashChange(listener: () => void) {
    addEventListener("hashchange", listener);
    return () => removeEventListener("hashchange", listener);
}

// The URL names the chat, so a reload or another tab opens the same one.
function App() {
    const id = useSyncExternalStore(onHashChange, () => location.hash.slice(1) || "first");
    return (
        <NatterProvider url={import.meta.env.VITE_NATTER_URLS.split(",")} token={fetchToken}>
            <Chat key={id} id={id} />
        </NatterProvider>
    );
}

createRoot(document.getElementById("root")!).render(
    <StrictMode>
        <App />
    </StrictMode>,
);
