"use strict";
// tools: the fields without which the tools of NATS cannot use an answer. Read in the sources of the `nats` command and
// nats-surveyor. nats_requests.js has their requests.
//
// Tools are written in Go: they reject an answer in which one field has another type.

const assert = require("node:assert/strict");

// --- types -------------------------------------------------------------------------------------------

const text = (value) => typeof value === "string";
const name = (value) => text(value) && value !== "";
const whole = (value) => Number.isSafeInteger(value) && value >= 0;
const real = (value) => typeof value === "number";
const flag = (value) => typeof value === "boolean";
const time = (value) => text(value) && /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/.test(value);
const serverId = (value) => /^N[A-Z2-7]{55}$/.test(value);
const version = (value) => /^\d+\.\d+\.\d+/.test(value);
const listOf = (item) => (value, path) =>
    Array.isArray(value) &&
    value.every((one, i) => {
        check(one, item, `${path}[${i}]`);
        return true;
    });
const maybe = (type) => ({ maybe: type }); // may be missing, but must have this type

// Throws unless <value> has all members of <required>.
function check(value, required, path = "answer") {
    if (typeof required === "function") {
        assert.ok(required(value, path), `${path} is ${JSON.stringify(value)}`);
        return;
    }
    assert.ok(value !== null && typeof value === "object", `${path} is ${JSON.stringify(value)}`);
    for (const [member, type] of Object.entries(required)) {
        if (!("maybe" in type)) check(value[member], type, `${path}.${member}`);
        else if (value[member] !== undefined) check(value[member], type.maybe, `${path}.${member}`);
    }
}

// --- parts of answers --------------------------------------------------------------------------------

const traffic = { msgs: whole, bytes: whole };
const server = {
    name,
    id: serverId,
    host: text,
    cluster: maybe(name),
    ver: version,
    tags: maybe(listOf(text)),
    jetstream: flag,
    seq: whole,
    time,
};
const statsz = {
    start: time,
    mem: whole,
    cores: whole,
    cpu: real,
    connections: whole,
    total_connections: whole,
    active_accounts: whole,
    subscriptions: whole,
    sent: traffic,
    received: traffic,
    slow_consumers: whole,
    active_servers: whole,
    routes: maybe(listOf({ rid: whole, name: maybe(text), sent: traffic, received: traffic, pending: whole })),
};
const varz = {
    server_id: serverId,
    server_name: name,
    version,
    proto: whole,
    go: text,
    host: text,
    port: whole,
    ip: maybe(text),
    now: time,
    start: time,
    config_load_time: time,
    uptime: name,
    auth_required: maybe(flag),
    tls_required: maybe(flag),
    tls_verify: maybe(flag),
    connect_urls: maybe(listOf(text)),
    ws_connect_urls: maybe(listOf(text)),
    max_connections: whole,
    max_subscriptions: maybe(whole),
    max_payload: whole,
    max_pending: whole,
    max_control_line: whole,
    ping_interval: whole,
    ping_max: whole,
    auth_timeout: real,
    tls_timeout: real,
    write_deadline: whole,
    cores: whole,
    gomaxprocs: whole,
    cpu: real,
    mem: whole,
    connections: whole,
    total_connections: whole,
    routes: whole,
    subscriptions: whole,
    in_msgs: whole,
    out_msgs: whole,
    in_bytes: whole,
    out_bytes: whole,
    slow_consumers: whole,
    http_host: text,
    http_port: whole,
    http_base_path: text,
    https_port: whole,
    tags: maybe(listOf(text)),
    system_account: name,
    jetstream: {},
    cluster: { name: maybe(text), addr: maybe(text), cluster_port: maybe(whole), urls: maybe(listOf(text)) },
};
const connection = {
    cid: whole,
    kind: name,
    type: name,
    ip: text,
    port: whole,
    start: time,
    last_activity: time,
    rtt: maybe(text),
    uptime: name,
    idle: name,
    pending_bytes: whole,
    in_msgs: whole,
    out_msgs: whole,
    in_bytes: whole,
    out_bytes: whole,
    subscriptions: whole,
    name: maybe(text),
    lang: maybe(text),
    version: maybe(text),
    account: maybe(name),
    authorized_user: maybe(text),
};
const connz = (more = {}) => ({
    server_id: serverId,
    now: time,
    num_connections: whole,
    total: whole,
    offset: whole,
    limit: whole,
    connections: listOf({ ...connection, ...more }),
});
const accountTraffic = { ...traffic, gateways: maybe(traffic), routes: maybe(traffic), leafs: maybe(traffic) };
const accountStat = {
    acc: name,
    conns: whole,
    leafnodes: whole,
    total_conns: whole,
    num_subscriptions: maybe(whole),
    sent: accountTraffic,
    received: accountTraffic,
    slow_consumers: whole,
};
const accountDetail = {
    account_name: name,
    update_time: time,
    is_system: maybe(flag),
    expired: flag,
    complete: flag,
    jetstream_enabled: flag,
    leafnode_connections: whole,
    client_connections: whole,
    subscriptions: whole,
    sublist_stats: {},
    mappings: maybe({}),
    exports: maybe(listOf({ subject: name, type: name })),
    imports: maybe(listOf({ subject: name, account: name, type: name })),
};

// --- answers -----------------------------------------------------------------------------------------

const answer = (data) => ({ server, data });

// By the last word of the request's subject. <since>: the first nats-server that answers.
const answers = {
    PING: { has: { server, statsz } },
    STATSZ: { has: { server, statsz } },
    IDZ: { since: 10, has: { name, host: text, id: serverId } },
    VARZ: { has: answer(varz) },
    CONNZ: { has: answer(connz({ subscriptions_list: maybe(listOf(name)) })) },
    HEALTHZ: { has: answer({ status: name, status_code: maybe(whole) }) },
    ROUTEZ: {
        has: answer({
            server_id: serverId,
            now: time,
            num_routes: whole,
            routes: listOf({
                rid: whole,
                remote_id: serverId,
                remote_name: maybe(name),
                account: maybe(name),
                ip: text,
                port: whole,
                start: maybe(time),
                rtt: maybe(text),
                subscriptions: whole,
                in_bytes: whole,
                out_bytes: whole,
            }),
        }),
    },
    SUBSZ: {
        has: answer({
            server_id: serverId,
            now: time,
            num_subscriptions: whole,
            total: whole,
            offset: whole,
            limit: whole,
            subscriptions_list: maybe(
                listOf({ account: maybe(name), subject: name, sid: text, msgs: whole, cid: whole }),
            ),
        }),
    },
    ACCOUNTZ: {
        has: answer({
            server_id: serverId,
            now: time,
            accounts: maybe(listOf(name)),
            account_detail: maybe(accountDetail),
        }),
    },
    GATEWAYZ: { has: answer({ server_id: serverId, now: time, outbound_gateways: {}, inbound_gateways: {} }) },
    LEAFZ: { has: answer({ server_id: serverId, now: time, leafnodes: whole }) },
    JSZ: {
        has: answer({
            server_id: serverId,
            now: time,
            disabled: flag,
            memory: whole,
            storage: whole,
            api: { total: whole, errors: whole },
            streams: whole,
            consumers: whole,
            messages: whole,
            bytes: whole,
        }),
    },
    RAFTZ: { since: 11, has: answer({}) },
    IPQUEUESZ: { since: 11, has: answer({}) },
    EXPVARZ: { since: 11, has: answer({}) },
    PROFILEZ: { since: 10, has: answer({ error: name }) },
    STATZ: { has: answer({ server_id: serverId, now: time, account_statz: listOf(accountStat) }) },
    INFO: { since: 10, has: answer({ user: name, account: name, account_name: maybe(name), permissions: maybe({}) }) },
    RELOAD: { since: 10, has: { server } },
};

// Checks the answer to a request with this subject.
function checkAnswer(subject, value) {
    assert.equal("error" in value, false, `tools fail if there is an error: ${JSON.stringify(value.error)}`);
    check(value, answers[subject.split(".").at(-1)].has);
}

// Whether nats-server 2.<minor> answers it.
const isKnown = (subject, minor) => (answers[subject.split(".").at(-1)].since ?? 0) <= minor;

module.exports = {
    check,
    checkAnswer,
    isKnown,
    server,
    accountStat,
    accountDetail,
    connz,
    types: { name, whole, time, text, maybe, listOf },
};
