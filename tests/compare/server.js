'use strict';
// server: the process of a natter-node or a nats-server.

const { spawn } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');

const PORT_LINES = {
    clients: /Listening for client connections on [\d.]+:(\d+)\n/,
    routes: /Listening for route connections on [\d.]+:(\d+)\n/,
    leafnodes: /(?:Listening for leafnode connections on [\d.]+:|listener.open for=leafnodes .*port=)(\d+)\n/,
};
const RELOADED = /Reloaded server configuration|reload\.done/;
const NOT_RELOADED = /Failed to reload server configuration|reload\.failed/;

const running = new Set();
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));

class Server {
    constructor(program, flags, folder, name, config) {
        Object.assign(this, { file: path.join(folder, `${name}.conf`), log: '', hasEnded: false, onChange: () => {} });
        fs.writeFileSync(this.file, config);

        // With one thread, nats-server finishes its internal work, such as an answer of JetStream, before it reads on.
        const env = { ...process.env, GOMAXPROCS: '1' };
        this.child = spawn(program, ['-c', this.file, ...flags], {
            cwd: folder,
            env,
            stdio: ['ignore', 'ignore', 'pipe'],
        });
        running.add(this.child);
        this.child.stderr.on('data', (text) => {
            this.log += text;
            this.onChange();
        });
        this.ended = new Promise((resolve) =>
            this.child.on('close', () => {
                running.delete(this.child);
                this.hasEnded = true;
                this.onChange();
                resolve();
            }),
        );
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

    // Waits until the server listens for 'clients', 'routes' or 'leafnodes'. Returns 0 if it has ended.
    async port(kind) {
        return Number((await this.waitForLog(PORT_LINES[kind]))?.[1] ?? 0);
    }

    // Tells whether the server took the new configuration.
    async reload(config) {
        const offset = this.log.length;
        fs.writeFileSync(this.file, config);
        this.child.kill('SIGHUP');
        const match = await this.waitForLog(new RegExp(`${RELOADED.source}|${NOT_RELOADED.source}`), offset);
        return RELOADED.test(match?.[0]);
    }

    stop() {
        this.child.kill('SIGKILL');
        return this.ended;
    }
}

module.exports = { Server };
