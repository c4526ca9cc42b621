"use strict";
// server: reads the ports of a natter-node or a nats-server, and the result of a reload, from its log.

const fs = require("node:fs");
const path = require("node:path");
const { Process, until } = require("../../support/harness");

const PORT_LINES = {
    clients: /Listening for client connections on [\d.]+:(\d+)\n/,
    routes: /Listening for route connections on [\d.]+:(\d+)\n/,
    leafnodes: /(?:Listening for leafnode connections on [\d.]+:|listener.open for=leafnodes .*port=)(\d+)\n/,
    monitoring: /listener.open for=monitoring .*port=(\d+)\n/, // only natter
};
const RELOADED = /Reloaded server configuration|reload\.done/;
const NOT_RELOADED = /Failed to reload server configuration|reload\.failed/;

class Server extends Process {
    constructor(program, flags, folder, name, config) {
        // With one thread, nats-server finishes its internal work, such as an answer of JetStream, before it reads on.
        super(program, { cwd: folder, env: { ...process.env, GOMAXPROCS: "1" }, stdio: ["ignore", "ignore", "pipe"] });
        Object.assign(this, { file: path.join(folder, `${name}.conf`), hasEnded: false, onChange: () => {} });
        fs.writeFileSync(this.file, config);
        this.start(["-c", this.file, ...flags]).closed.then(() => {
            this.hasEnded = true;
            this.onChange();
        });
    }

    collect(data) {
        super.collect(data);
        this.onChange();
    }

    // Returns the match, or null if the process ends first.
    waitForLog(pattern, offset = 0) {
        return new Promise((resolve) => {
            this.onChange = () => {
                const match = pattern.exec(this.log.slice(offset));
                if (match || this.hasEnded) resolve(match);
            };
            this.onChange();
        });
    }

    // Waits until the server listens for a <kind> of PORT_LINES. Returns 0 if it has ended.
    async port(kind) {
        return Number((await this.waitForLog(PORT_LINES[kind]))?.[1] ?? 0);
    }

    // Tells whether the server took the new configuration.
    async reload(config) {
        const offset = this.log.length;
        fs.writeFileSync(this.file, config);
        this.child.kill("SIGHUP");
        const match = await this.waitForLog(new RegExp(`${RELOADED.source}|${NOT_RELOADED.source}`), offset);
        return RELOADED.test(match?.[0]);
    }

    // natter verifies preloaded tokens on another thread, so it applies them shortly after the reload. Waits until each
    // of the <accounts> has its new token, unless the node has not loaded it.
    async awaitTokens(accounts) {
        const url = `http://127.0.0.1:${await this.port("monitoring")}/accountz`;
        for (const { public: key, jwt } of accounts) {
            const { iat } = JSON.parse(Buffer.from(jwt.split(".")[1], "base64url"));
            await until(async () => {
                const page = await (await fetch(`${url}?acc=${key}`)).text();
                return !page.includes("decoded_jwt") || JSON.parse(page).account_detail.decoded_jwt.iat === iat;
            }, `the account ${key} has its new token`);
        }
    }

    stop() {
        this.child.kill("SIGKILL");
        return this.closed;
    }
}

module.exports = { Server };
