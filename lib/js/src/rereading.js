// rereading: a subscription that reads its history again after a gap.
//
// A message that reaches a node late, as after a partition, causes only a gap, although the node now stores it. That is
// not enough for a reader who waits for one message, such as the end of an answer.

/** @import { Client, Message, SubscribeOptions } from "../natter.js" */

// <onmessage> must accept repeated messages. The result has an id once the subject is known to have a history.
/**
 * @param {Pick<Client, "subscribe">} client
 * @param {string} subject
 * @param {SubscribeOptions} options
 * @param {(message: Message) => unknown} onmessage
 */
export function subscribeRereading(client, subject, options, onmessage) {
    /** @type {string | undefined} */
    let earlierId;
    const open = () => client.subscribe(subject, { ...options, ongap }, onmessage);
    let current = open();

    function ongap() {
        if (!current.id) return; // the gap precedes the history, so another subscription would begin with it too
        const earlier = current;
        [earlierId, current] = [earlier.id, open()];
        earlier.close();
    }

    return {
        close: () => current.close(),
        get id() {
            return current.id ?? earlierId;
        },
    };
}
