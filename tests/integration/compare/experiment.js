"use strict";
// experiment: runs a setup with real servers, and records what happens.
//
// The result is a list of observations: { round, kind, ..., values }. A round is a group of steps after which the
// experiment waits until all servers are idle. <values> has one text for each time that it happened.
//
//   message, answer  step, client, sid   a plain subscription received the message of a step, or an answer to it
//   message, answer  step, queue         a member of this queue group did
//   status           step, client        a server answered the request
//   error            client              the client received -ERR
//   client           client              the server closed the client
//   link             name                a reload closed a route or a leaf connection
//   failure          name                a link closed, a server ended or refused a change, or nothing came to rest
//
// A failure ends the experiment.

const fs = require("node:fs");
const net = require("node:net");
const os = require("node:os");
const path = require("node:path");
const { Client } = require("./client");
const { configText } = require("./config");
const { Connection } = require("./connection");
const { Server } = require("./server");
const { isPushed, linksOf, named, serversOf } = require("./setup");
const { Tap } = require("./tap");
const { credsFiles, makeTokens, pushesOf, userOf } = require("./tokens");

const TIMEOUT_MS = 45_000; // for each wait
const PINGS_MAX = 100; // more are needed only if messages travel in a circle

// Work can pass between the threads of a server unseen. Two PINGs make sure that a thread has finished its turn: first
// the thread that read the operation, and then the one that writes the result.
const QUIET_PINGS = 4;

class Failure extends Error {}

// Steps share a round if their order among different clients does not matter.
function roundsOf(steps) {
    const groupOf = ({ action, size }) =>
        (action.endsWith("subscribe") && "interest") || (action === "publish" && !size && "messages");
    const rounds = [];
    steps.forEach((step, i) => {
        if (i > 0 && groupOf(step) && groupOf(step) === groupOf(steps[i - 1])) rounds.at(-1).push(step);
        else rounds.push([step]);
    });
    return rounds;
}

class Experiment {
    constructor(setup, programs, trace) {
        Object.assign(this, { setup, programs, trace, time: "before", round: 0, traffic: 0, isOver: false });
        this.folder = fs.mkdtempSync(path.join(os.tmpdir(), "natter-compare-"));
        this.observations = new Map();
        this.servers = new Map();
        this.clients = new Map();
        this.taps = linksOf(setup).map((link) => new Tap(link, (line) => this.onTraffic(line)));
    }

    onTraffic(line) {
        this.traffic++;
        this.trace(line);
    }

    observe(subject, value) {
        if (this.isOver) return;
        const key = JSON.stringify({ round: this.round, ...subject });
        if (!this.observations.has(key)) this.observations.set(key, { key, round: this.round, ...subject, values: [] });
        this.observations.get(key).values.push(value);
    }

    fail(name, value) {
        this.observe({ kind: "failure", name }, value);
        throw new Failure();
    }

    // Waits until no server has anything left to do. A server answers a PING after all that it has read before on that
    // connection, and sends the PONG after all that it has queued for it.
    async waitUntilIdle() {
        this.timer.refresh();
        const connections = [...this.taps, ...[...this.clients.values()].map((client) => client.connection)];
        for (let quiet = 0, pings = 0; quiet < QUIET_PINGS; pings++) {
            if (pings === PINGS_MAX) this.fail("traffic", "endless");
            const before = this.traffic;
            await Promise.all(connections.map((connection) => connection.ping()));
            quiet = this.traffic === before ? quiet + 1 : 0;
        }
        if (this.isOver) throw new Failure();
    }

    async settle() {
        await this.waitUntilIdle();
        for (const [name, server] of this.servers) if (server.hasEnded) this.fail(name, "ended");
        for (const { state, link, hasPassedLargeToken } of this.taps)
            if (state === "closed") this.fail(link.name, hasPassedLargeToken ? "closed after a large token" : "closed");
    }

    config(server, time) {
        const dial = (link) => `127.0.0.1:${this.taps.find((tap) => tap.link.name === link.name).port}`;
        return configText(this.setup, server, time, { listen: () => "127.0.0.1:-1", dial }, this.tokens);
    }

    async startServer(server) {
        const { name, isNatter, shards } = server;
        // Members of queue groups must keep their share on a slow machine.
        const [program, flags] = isNatter
            ? [this.programs.natter, ["--shards", shards, "--queue_member_timeout", "0", "--http_port", -1]]
            : [this.programs.reference, []];
        const started = new Server(program, flags, this.folder, name, this.config(server, "before"));
        this.servers.set(name, started);
        if (!(await started.port("clients")))
            this.fail(name, `does not start: ${started.log.trim().split("\n").at(-1).replaceAll(this.folder, ".")}`);
        for (const tap of this.taps.filter(({ link }) => link.to === name))
            tap.targetPort = await started.port(tap.link.remote ? "leafnodes" : "routes");
        await Promise.all(this.taps.filter(({ link }) => link.from === name).map((tap) => tap.handshake));
        await this.settle();
    }

    async connect(name) {
        const client = named(this.setup.clients, name);
        const port = await this.servers.get(client.server).port("clients");
        await this.clients.get(name).connect(port, userOf(this.setup, this.tokens[this.time], client));
    }

    async start() {
        this.tokens = await makeTokens(this.setup);
        for (const [name, text] of credsFiles(this.setup, this.tokens))
            fs.writeFileSync(path.join(this.folder, name), text);
        await Promise.all(this.taps.map((tap) => tap.listen()));
        for (const server of this.setup.servers) await this.startServer(server);
        for (const client of this.setup.clients) {
            const observe = (subject, value) => this.observe(subject, value);
            this.clients.set(client.name, new Client(this.setup, client, observe, (line) => this.onTraffic(line)));
            await this.connect(client.name);
        }
        await this.settle();
    }

    // Sends the new tokens to <server>. All servers of its site answer.
    async push(server) {
        const { login, requests } = pushesOf(this.tokens.after[server.site]);
        const answers = [];
        let onAnswer = () => {};
        const read = ({ line, body }) => {
            if (line === "PING") admin.send("PONG\r\n");
            if (line.startsWith("MSG")) onAnswer(answers.push(JSON.parse(body)));
        };
        const port = await this.servers.get(server.name).port("clients");
        const admin = new Connection(net.connect(port, "127.0.0.1"), read, () => onAnswer());
        admin.send(login);
        await admin.ping();
        for (const request of requests) {
            await this.waitUntilIdle();
            admin.send(request);
            while (answers.length < serversOf(this.setup, server.site).length && !admin.isClosed)
                await new Promise((resolve) => (onAnswer = resolve));
            const refusal = answers.splice(0).find(({ error }) => error)?.error.description;
            if (refusal || admin.isClosed) this.fail(server.name, `refuses a push: ${refusal}`);
        }
        await admin.close();
    }

    async reloadServer(server) {
        const running = this.servers.get(server.name);
        const site = this.tokens.after[server.site];
        if (!(await running.reload(this.config(server, "after")))) this.fail(server.name, "does not reload");
        if (site && server.isNatter) await running.awaitTokens(site.accounts.values());
    }

    // A server may close links to apply new permissions. They come back.
    async reload() {
        this.time = "after";
        for (const client of this.clients.values()) client.expectNewRules();
        for (const server of this.setup.servers) {
            if (isPushed(this.setup, server.site)) {
                if (server === serversOf(this.setup, server.site).at(-1)) await this.push(server);
            } else await this.reloadServer(server);
            await this.waitUntilIdle();
            await Promise.all([...this.clients.values()].map((client) => client.awaitClosing()));
            const closed = this.taps.filter((tap) => tap.state === "closed");
            for (const { link } of closed) this.observe({ kind: "link", name: link.name }, "closed");
            await this.reopen(closed);
        }
    }

    async reconnect(name) {
        await this.clients.get(name).leave();
        await this.settle();
        await this.connect(name);
    }

    // Cuts these links, and lets them come back one after the other.
    async reopen(taps) {
        await Promise.all(taps.map((tap) => tap.cut()));
        for (const tap of taps) {
            await this.settle();
            tap.expectHandshake();
            await tap.handshake;
        }
        await this.settle();
    }

    async perform(step) {
        this.trace(`step ${JSON.stringify(step)}`);
        if (step.action === "reload") await this.reload();
        else if (step.action === "reconnect") await this.reconnect(step.client);
        else if (step.action === "cut")
            await this.reopen(this.taps.filter(({ link }) => [link.from, link.to].includes(step.server)));
        else this.clients.get(step.client).perform(step);
    }

    async performAll() {
        await this.start();
        for (const steps of roundsOf(this.setup.steps)) {
            this.round = steps[0].id;
            for (const step of steps) await this.perform(step);
            await this.settle();
            if ([...this.clients.values()].filter((client) => client.answer()).length > 0) await this.settle();
        }
    }

    async stop() {
        this.isOver = true;
        for (const tap of this.taps) tap.stop();
        await Promise.all([...this.servers.values()].map((server) => server.stop()));
        for (const [name, server] of this.servers) this.trace(`log of ${name}:\n${server.log}`);
        fs.rmSync(this.folder, { recursive: true });
    }
}

// Returns the observations. <programs> has the paths { natter, reference }. <trace> gets a line for each step and
// each operation, and the logs.
async function runExperiment(setup, programs, trace = () => {}) {
    const experiment = new Experiment(setup, programs, trace);
    const timeout = new Promise((resolve) => {
        experiment.timer = setTimeout(resolve, TIMEOUT_MS);
    }).then(() => experiment.fail("experiment", "hangs"));
    try {
        await Promise.race([experiment.performAll(), timeout]);
    } catch (error) {
        if (!(error instanceof Failure)) throw error;
    } finally {
        clearTimeout(experiment.timer);
        await experiment.stop();
    }
    return [...experiment.observations.values()].map((observation) => ({
        ...observation,
        values: observation.values.sort(),
    }));
}

module.exports = { runExperiment };
