"use strict";
// -t names the upgrade step of each rule that can affect a valid configuration, and still succeeds.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { test } = require("node:test");
const { programs, writeFile } = require("../../support/harness");

const check = (config, program = programs.node) =>
    execFileSync(program, ["-t", "-c", writeFile("checked.conf", config)], { encoding: "utf8", stdio: "pipe" });

const LOGIN = "authorization { user: ann, password: secret }";

test("a WebSocket port with anonymous logins gets the step for web pages", () => {
    const port = (more = "") => `websocket { port: 8080, no_tls: true\n${more} }`;
    assert.match(check(port()), /websocket.allowed_origins/);
    assert.doesNotMatch(check(port('allowed_origins: "*"')), /Note/);
    assert.doesNotMatch(check(`${port()}\n${LOGIN}`), /Note/);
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
    assert.doesNotMatch(check(config("127.0.0.1"), programs.daemon), /Note/);
});
