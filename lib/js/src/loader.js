// loader: calls the option <load> of a subscription, and holds its events back until the snapshot has arrived.
//
// load() begins only when the subscription is live, so each change is either in the snapshot or in a later message.
// Earlier messages are dropped: if a gap follows them, they would overwrite the snapshot with older data.

import { retryMs } from "./time.js";

/** @import { SubscribeOptions } from "../natter.js" */

export class Loader {
    /** @type {"stale" | "loading" | "loaded"} */
    #state = "stale";
    /** @type {(() => void)[]} */
    #held = [];
    #attempt = new AbortController();
    #running = Promise.resolve(); // calls never overlap, or an older snapshot could be applied last
    #load;
    #onloaded;

    /** @param {NonNullable<SubscribeOptions["load"]>} load @param {() => void} onloaded */
    constructor(load, onloaded) {
        this.#load = load;
        this.#onloaded = onloaded;
    }

    /** @param {() => void} deliver */
    pass(deliver) {
        if (this.#state === "loaded") deliver();
        else if (this.#state === "loading") this.#held.push(deliver);
    }

    // Messages are missing, or the subscription has ended.
    invalidate() {
        this.#state = "stale";
        this.#held = [];
        this.#attempt.abort();
    }

    // The subscription is live.
    resume() {
        if (this.#state === "loaded") this.#onloaded();
        if (this.#state !== "stale") return;
        const { signal } = (this.#attempt = new AbortController());
        this.#state = "loading";
        this.#running = this.#running.then(() => this.#loadUntilDone(signal));
    }

    /** @param {AbortSignal} signal */
    async #loadUntilDone(signal) {
        for (let failures = 1; !signal.aborted; failures++) {
            this.#held = [];
            try {
                await this.#load({ signal });
                break;
            } catch (error) {
                if (signal.aborted) return;
                console.error(error);
                await new Promise((resolve) => setTimeout(resolve, retryMs(failures)));
            }
        }
        if (signal.aborted) return;
        this.#state = "loaded";
        for (const deliver of this.#held.splice(0)) deliver();
        this.#onloaded();
    }
}
