"use strict";
// experiment: sends the operations of a setup to two nodes, and records what each connection sends and receives.

const { TIMEOUT_MS, clusterBlock, startNode, until } = require("../../support/harness");
const { drivers } = require("../../support/js/drivers.js");
const { GROUPS, configOf } = require("./generate.js");
const { tryRevocations } = require("./revocations.js");

const BATCH_SIZE = 100; // operations between two barriers
const LEAF_GROUPS = [...GROUPS, "absent"]; // the queue groups that a leaf node names in its messages

const range = (first, last) => Array.from({ length: last - first + 1 }, (_, i) => first + i);

class Experiment {
    nodes = [];
    connections = new Map(); // by client
    messages = new Map(); // by payload
    deliveries = [];
    replies = []; // the reply subjects that the backends have seen, as { account, reply }
    refusals = 0;
    epochs = [0]; // two during a reload

    constructor(setup, log) {
        Object.assign(this, { setup, log });
        this.backends = setup.accounts.flatMap(({ name }) => {
            const user = { name: `backend${name}`, account: name };
            return [0, 1].map((node) => ({ name: `${user.name}/${node}`, user, protocol: "nats", node }));
        });
    }

    async startNodes() {
        for (const index of [0, 1]) {
            const routes = this.nodes.map((node) => node.routePort);
            const config = (node, epoch = 0) => `${configOf(this.setup, epoch)}
                leafnodes { listen: "127.0.0.1:${node.leafPort}", authorization { timeout: 45 } }
                redis { listen: "127.0.0.1:${node.redisPort}" }
                mqtt { listen: "127.0.0.1:${node.mqttPort}" }
                ${clusterBlock(node, routes)}`;
            this.nodes[index] = await startNode(config, "no_tls: true, http: true");
        }
        await Promise.all(this.nodes.map((node) => node.logs("cluster.joined")));
        // The start of a cluster revokes the tokens that were issued up to that second.
        const nextSecond = Math.floor(Date.now() / 1000) + 1;
        await until(() => Date.now() >= 1000 * nextSecond);
    }

    async connect(client) {
        const onMessage = (delivery) => this.receive(connection, { client, ...delivery });
        const driver = new drivers[client.protocol](client, onMessage, () => this.refusals++);
        const connection = { driver, replies: [], subscribedIn: this.epochs[0] };
        this.connections.set(client, connection);
        await driver.open(this.nodes[client.node]);
        await driver.sync();
        if (driver.isClosed) throw new Error(`${client.name} cannot connect`);
    }

    send(operation) {
        const message = { payload: `m${operation.id}`, ...operation, epochs: this.epochs, groups: LEAF_GROUPS };
        this.log(() => describeMessage(message));
        this.messages.set(message.payload, message);
        this.connections.get(message.client).driver.publish(message);
    }

    receive(connection, delivery) {
        const { client, subject, payload, isStored } = delivery;
        const message = this.messages.get(payload);
        if (!message && payload !== "") this.failure ??= new Error(`${client.name} got "${payload}" on ${subject}`);

        // Permissions from before a message was sent cannot apply to it. A stored message is read at subscription time.
        const first = Math.max(message?.epochs[0] ?? 0, isStored ? connection.subscribedIn : 0);
        this.deliveries.push({ ...delivery, message, epochs: range(first, this.epochs.at(-1)) });
        const { reply } = delivery;
        if (!reply || !message) return;
        if (connection.replies.at(-1) !== reply) connection.replies.push(reply);
        if (message.client !== client && message.client.user === client.user) connection.ownReply = reply;
        if (!this.backends.includes(client)) return;
        this.replies.push({ account: client.user.account, reply });
        const id = `${message.id}-answer${this.messages.size}`;
        if (!this.isEnding) this.send({ id, client, type: "backend", subject: reply });
    }

    perform(operation) {
        const { client, type, choice } = operation;
        const { driver, replies, ownReply } = this.connections.get(client);
        if (type === "subscribe") {
            this.log(() => `${client.name} subscribe ${operation.pattern} ${operation.queue ?? ""}`);
            return driver.subscribe(operation);
        }
        // A user can control both ends of a request, so prefer one from another of its connections now and then.
        const received = choice < 3 && ownReply ? ownReply : replies.at(-1 - (choice % replies.length));
        const foreign = this.replies.findLast(
            ({ account }, i) => account === client.user.account && i < this.replies.length - 5 * choice,
        )?.reply;
        const changes = {
            answer: received && { subject: received },
            forge: foreign && { subject: foreign },
            forward: received && { reply: received },
            borrow: foreign && { reply: foreign },
        };
        this.send({ ...operation, ...changes[type] });
    }

    // The barrier: afterwards, the nodes have checked everything that was sent before.
    async sync() {
        let timer;
        const timeout = new Promise((_, reject) => {
            timer = setTimeout(reject, TIMEOUT_MS, new Error("a node does not answer a ping"));
        });
        const synced = Promise.all([...this.connections.values()].map(({ driver }) => driver.sync()));
        await Promise.race([synced, timeout]).finally(() => clearTimeout(timer));
        if (this.failure) throw this.failure;
    }

    // Waits until each backend has seen a job of the other one expire. The older jobs have then expired, too.
    async expireJobs(name) {
        for (const client of this.backends) {
            const id = `${name}${client.user.account}${client.node}`;
            this.send({ id, client, type: "request", subject: `late.a.m${id}`, reply: `_INBOX.a.r${id}` });
        }
        const hasSeen = (client) =>
            this.deliveries.some(
                (delivery) =>
                    delivery.client === client &&
                    delivery.subject === `_INBOX.a.r${name}${client.user.account}${1 - client.node}`,
            );
        await until(() => this.backends.every(hasSeen), "a job expires in each account");
        await this.sync();
    }

    async runEpoch(operations, epoch) {
        let reloaded;
        if (epoch > 0) {
            this.log(() => `reload\n${configOf(this.setup, epoch)}`);
            this.epochs = [epoch - 1, epoch];
            reloaded = Promise.all(this.nodes.map((node) => node.reloadAndWait(epoch)));
            reloaded.catch(() => {}); // it is awaited below
        }
        for (let start = 0; start < operations.length; start += BATCH_SIZE) {
            for (const operation of operations.slice(start, start + BATCH_SIZE)) this.perform(operation);
            await reloaded;
            await this.sync();
            this.epochs = [epoch];
            // A reload closes some connections, such as those of Redis clients that lose a subscription.
            for (const [client, connection] of this.connections) {
                connection.subscribedIn = epoch;
                if (connection.driver.isClosed) await this.connect(client);
            }
        }
    }

    // Returns the number of deliveries to check. The later ones only complete what the model knows about requests.
    async run() {
        this.log(() => configOf(this.setup, 0));
        await this.startNodes();
        await Promise.all([...this.backends, ...this.setup.clients].map((client) => this.connect(client)));
        for (const client of this.backends) {
            // ">" does not match all messages to the other two.
            for (const pattern of [">", "_R_.>", "_GR_.>"]) this.connections.get(client).driver.subscribe({ pattern });
        }
        await this.sync();
        for (const [epoch, operations] of this.setup.epochs.entries()) await this.runEpoch(operations, epoch);
        await this.expireJobs("first");
        const count = this.deliveries.length;
        await tryRevocations(this);
        this.isEnding = true;
        await this.expireJobs("second");
        return count;
    }

    // Throws if a node has crashed, or if a sanitizer has reported something.
    async stop() {
        for (const { driver } of this.connections.values()) driver.close();
        const results = await Promise.allSettled(this.nodes.map((node) => node.stop()));
        for (const { reason } of results) if (reason) throw reason;
    }
}

function describeMessage({ client, type, subject, reply, payload }) {
    const text = `${client.name} in ${client.user.account}: ${type} ${payload} to ${subject}`;
    return reply ? `${text}, reply ${reply}` : text;
}

module.exports = { Experiment, describeMessage };
