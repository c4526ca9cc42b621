"use strict";
// devices: mqtt.js and paho behind one interface. No device reconnects by itself.
//
//     const device = await Paho.connect(t, { port, version: 5 });     // 3 is MQTT 3.1, and 4 is 3.1.1
//     await device.subscribe('a/#', 2);                               // returns the code of the SUBACK
//     await device.publish('a/b', 'text', 1, true);                   // QoS and retain flag; waits for the answer
//     await device.receives('a/b text', 'a/c old (retained)');        // the next messages, in this order

const assert = require("node:assert/strict");
const readline = require("node:readline");
const mqtt = require("mqtt");
const { spawnChild, until } = require("../harness");

class Device {
    answers = [];
    messages = [];
    errors = "";
    isClosed = false;

    // <code> and <hasSession> of the device come from the CONNACK. Further options: user, password, will.
    static async connect(t, options) {
        const device = new this();
        device.open({ id: "", clean: true, keepalive: 0, ...options });
        t.after(() => device.kill());
        [device.code, device.hasSession] = await device.nextAnswer();
        return device;
    }

    #until(isTrue, what) {
        return until(isTrue).catch(() => assert.fail(`no ${what}; messages: ${this.messages}\n${this.errors}`));
    }

    async nextAnswer() {
        await this.#until(() => this.answers.length > 0, "answer");
        return this.answers.shift();
    }

    onMessage(topic, payload, isRetained) {
        this.messages.push(`${topic} ${payload}${isRetained ? " (retained)" : ""}`);
    }

    async receives(...expected) {
        await this.#until(() => this.messages.length >= expected.length, expected);
        assert.deepEqual(this.messages.splice(0, expected.length), expected);
    }

    closes() {
        return this.#until(() => this.isClosed, "end of the connection");
    }

    subscribe(filter, qos = 0) {
        this.call("subscribe", filter, qos);
        return this.nextAnswer();
    }

    unsubscribe(filter) {
        this.call("unsubscribe", filter);
        return this.nextAnswer();
    }

    publish(topic, payload, qos = 1, retain = false) {
        this.call("publish", topic, payload, qos, retain);
        return this.nextAnswer();
    }

    disconnect() {
        this.call("disconnect");
        return this.closes();
    }
}

class MqttJs extends Device {
    open({ port, version, id, user, ...options }) {
        this.client = mqtt.connect({
            ...options,
            host: "127.0.0.1",
            port,
            clientId: id,
            username: user,
            protocolVersion: version,
            protocolId: version === 3 ? "MQIsdp" : "MQTT",
            reconnectPeriod: 0,
        });
        this.client.on("packetreceive", ({ cmd, returnCode, reasonCode, sessionPresent, granted }) => {
            if (cmd === "connack") this.answers.push([returnCode ?? reasonCode, sessionPresent]);
            if (cmd === "suback") this.answers.push(granted[0]);
        });
        this.client.on("message", (topic, payload, { retain }) => this.onMessage(topic, payload, retain));
        this.client.on("error", (error) => {
            this.errors += `${error}\n`;
        });
        this.client.on("close", () => {
            this.isClosed = true;
        });
    }

    call(name, topic, ...more) {
        const answer = (error) => this.answers.push(error);
        if (name === "subscribe") this.client.subscribe(topic, { qos: more[0] }, () => {});
        if (name === "unsubscribe") this.client.unsubscribe(topic, answer);
        if (name === "publish") this.client.publish(topic, more[0], { qos: more[1], retain: more[2] }, answer);
        if (name === "disconnect") this.client.end();
    }

    kill() {
        this.client.end(true);
    }
}

class Paho extends Device {
    open(options) {
        this.process = spawnChild("/usr/bin/python3", [`${__dirname}/applications/device.py`, JSON.stringify(options)]);
        this.process.stdin.on("error", () => {});
        this.process.stderr.on("data", (data) => {
            this.errors += data;
        });
        readline.createInterface(this.process.stdout).on("line", (line) => {
            const [event, ...values] = JSON.parse(line);
            if (event === "answer") this.answers.push(values[0]);
            if (event === "message") this.onMessage(...values);
            if (event === "closed") this.isClosed = true;
        });
    }

    call(...call) {
        this.process.stdin.write(`${JSON.stringify(call)}\n`);
    }

    kill() {
        this.process.kill("SIGKILL");
    }
}

module.exports = { MqttJs, Paho };
