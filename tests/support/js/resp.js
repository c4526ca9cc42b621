"use strict";
// resp: a raw client for the protocol of Redis, in RESP2 and RESP3.
//
//     const client = await resp.connect(port);
//     await client.call('SUBSCRIBE', 'a');        ['subscribe', 'a', 1]
//     await client.next();                        ['message', 'a', 'hi']
//
// Values: a string has one character for each byte (latin1). A status keeps its '+', and an error its '-'. An integer
// is a number, and a null is null. Arrays and pushes are arrays; a map is an array of keys and values.

const net = require("node:net");
const { TIMEOUT_MS } = require("../harness");

// Returns the text of a command.
const encode = (...words) => `*${words.length}\r\n${words.map((w) => `$${String(w).length}\r\n${w}\r\n`).join("")}`;

// Returns the value that begins at text[at], and its end; or undefined if it is incomplete.
function decode(text, at = 0) {
    const cr = text.indexOf("\r\n", at);
    if (cr < 0) return undefined;
    const type = text[at];
    const number = Number(text.slice(at + 1, cr));
    let end = cr + 2;
    if (type === "+" || type === "-") return { value: text.slice(at, cr), end };
    if (type === ":") return { value: number, end };
    if (type === "_" || number === -1) return { value: null, end };
    if (type === "$" || type === "=") {
        return text.length < end + number + 2 ? undefined : { value: text.substr(end, number), end: end + number + 2 };
    }
    if (!"*>%".includes(type)) throw new Error(`not RESP: ${JSON.stringify(text.substr(at, 80))}`);
    const value = [];
    while (value.length < (type === "%" ? 2 * number : number)) {
        const element = decode(text, end);
        if (element === undefined) return undefined;
        value.push(element.value);
        end = element.end;
    }
    return { value, end };
}

class Client {
    decode = decode; // mqtt.js replaces it
    unread = "";
    isClosed = false;
    #wake = () => {};

    // <socket> may also be one with TLS. Pause it to get a slow subscriber.
    constructor(socket) {
        this.socket = socket.setNoDelay().setEncoding("latin1");
        socket.on("data", (data) => {
            this.unread += data;
            this.#wake();
        });
        socket.on("error", () => {});
        socket.on("close", () => {
            this.isClosed = true;
            this.#wake();
        });
    }

    async #until(find) {
        for (const end = Date.now() + TIMEOUT_MS; ;) {
            const found = find();
            if (found) return found;
            if (this.isClosed || Date.now() >= end) {
                throw new Error(
                    `${this.isClosed ? "closed" : "silent"} after ${JSON.stringify(this.unread.slice(0, 200))}`,
                );
            }
            let timer;
            await new Promise((resolve) => {
                this.#wake = resolve;
                timer = setTimeout(resolve, end - Date.now());
            });
            clearTimeout(timer);
        }
    }

    async #take() {
        const { value, end } = await this.#until(() => this.decode(this.unread));
        const text = this.unread.slice(0, end);
        this.unread = this.unread.slice(end);
        return { value, text };
    }

    // Sends any bytes. The promise says when the kernel has them.
    write(text) {
        return new Promise((resolve) => {
            this.socket.write(text, "latin1", resolve);
        });
    }
    send(...words) {
        return this.write(encode(...words));
    }

    // These return the next answer or push: its value, or its bytes. Wait for one at a time.
    async next() {
        return (await this.#take()).value;
    }
    async nextText() {
        return (await this.#take()).text;
    }

    call(...words) {
        this.send(...words);
        return this.next();
    }

    // Waits until the server closes the connection, and returns the bytes that were not read.
    async closed() {
        await this.#until(() => this.isClosed);
        return this.unread;
    }
    close() {
        this.socket.destroy();
    }
}

// <options> are those of net.connect(), such as host and localAddress.
function connect(port, options = {}, Class = Client) {
    return new Promise((resolve, reject) => {
        const socket = net.connect({ port, host: "127.0.0.1", ...options }, () => resolve(new Class(socket)));
        socket.once("error", reject);
    });
}

module.exports = { Client, connect, decode, encode };
