// answer_format: the messages of a streamed answer, each of which is a JSON object.
//
//     { number, part, parts }             the next parts, numbered from 0 because a retry can repeat or reorder them
//     { upTo, parts }                     a checkpoint: all parts of the messages before that number
//     { whole, parts, stopped, failed }   the end, with all parts
//     { slice, offset, total, text }      a piece of the JSON text of any of these, if that is too large for a node
//
// <part> and <whole> are the text. <parts> is present beside them only if some parts are not strings.

/**
 * @typedef {object} AnswerMessage
 * @property {number} [number]
 * @property {string} [part]
 * @property {unknown[]} [parts]
 * @property {number} [upTo]
 * @property {string} [whole]
 * @property {boolean} [stopped]
 * @property {boolean} [failed]
 */
/** @typedef {{ slice: string, offset: number, total: number, text: string }} Slice */

// A list of parts, in which adjacent strings are joined.
export class Parts {
    /** @type {unknown[]} */
    list = [];
    text = "";

    /** @param {unknown[]} parts */
    add(parts) {
        for (const part of parts) {
            const last = this.list.at(-1);
            if (typeof part === "string") this.text += part;
            if (typeof part === "string" && typeof last === "string") this.list[this.list.length - 1] = last + part;
            else if (part !== "") this.list.push(part);
        }
        return this;
    }

    // The member <parts> of a message that also has the text.
    get unlessText() {
        return this.list.some((part) => typeof part !== "string") ? this.list : undefined;
    }
}
