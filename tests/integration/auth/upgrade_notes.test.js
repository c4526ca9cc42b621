"use strict";
// -t names the upgrade step of each rule that can affect a valid configuration, and still succeeds.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
const { programs, writeFile } = require("../../support/harness");

function check(config, program = programs.node) {
    const { status, stderr } = spawnSync(program, ["-t", "-c", writeFile("checked.conf", config)], {
        encoding: "utf8",
    });
    assert.equal(status, 0, stderr);
    return stderr;
}

const LOGIN = "authorization { user: ann, password: secret }";

test("a WebSocket port with anonymous logins gets the step for web pages", () => {
    const port = (more = "") => `websocket { port: 8080, no_tls: true\n${more} }`;
    assert.match(check(port()), /websocket.allowed_origins/);
    assert.doesNotMatch(check(port('allowed_origins: "*"')), /note:/);
    assert.doesNotMatch(check(`${port()}\n${LOGIN}`), /note:/);
});

test("a monitoring port gets the steps for dashboards and other machines", () => {
    assert.match(check("http: 8222"), /no CORS/);
    assert.doesNotMatch(check("http: 8222"), /connz/);
    assert.match(check(`http: 8222\n${LOGIN}`), /0\.0\.0\.0:8222/);
    assert.doesNotMatch(check(`http: "10.0.0.1:8222"\n${LOGIN}`), /connz/);
});

test("a DNS port that other machines reach gets the step for HAProxy", () => {
    const config = (host) => `host: ${host}\ndns { port: 4163, accounts: ["$G"] }`;
    assert.match(check(config("0.0.0.0"), programs.daemon), /tcp@/);
    assert.doesNotMatch(check(config("127.0.0.1"), programs.daemon), /tcp@/);
});

test("a cluster with a password and without TLS gets the step for servers that take no proof", () => {
    const cluster = (more = "") => `cluster { name: east, port: 6222\n${more} }`;
    assert.match(check(cluster("authorization { user: route, password: secret }")), /in cluster.routes/);
    assert.doesNotMatch(check(cluster()), /note:/);
});

test("an MQTT port gets the step for devices whose messages are dropped", () => {
    assert.match(check(`mqtt { port: 1883 }\n${LOGIN}`), /MQTT 3 device is disconnected/);
});
