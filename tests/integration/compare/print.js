"use strict";
// print: shows a setup as files and commands for bash, and its differences as comments.

const { greeting, textOfStep } = require("./client");
const { configText } = require("./config");
const { isPushed, named, serversOf } = require("./setup");
const { credsFiles, makeTokens, pushesOf, userOf } = require("./tokens");

const FIRST_PORTS = { clients: 4301, routes: 6301, leafnodes: 7301 };

function describeDifference({ kind, step, client, sid, queue, name, round, expected, actual }) {
    const receiver = queue ? `queue group ${queue}` : `${client}, sid ${sid}`;
    const what = {
        message: `message m${step} at ${receiver}`,
        answer: `answers to m${step} at ${receiver}`,
        status: `status of request m${step} of ${client}`,
        error: `errors of ${client} from step ${round} on`,
        client: `connection of ${client} at step ${round}`,
        link: `${name} at the reload`,
        failure: `${name} from step ${round} on`,
    }[kind];
    const list = (values) => values.map((value) => `[${value}]`).join(" ") || "nothing";
    return `${what}: with nats-servers ${list(expected)}, with natter ${list(actual)}`;
}

// The users of tokens are bearers here, since bash cannot sign a nonce.
async function describeCase(setup, differences) {
    const tokens = await makeTokens(setup, true);
    const portOf = (server, kind) => FIRST_PORTS[kind] + setup.servers.findIndex(({ name }) => name === server);
    const places = {
        listen: (server, kind) => `127.0.0.1:${portOf(server.name, kind)}`,
        dial: (link) => `127.0.0.1:${portOf(link.to, link.remote ? "leafnodes" : "routes")}`,
    };
    const write = (name, text) => `cat >${name} <<'END'\n${text}END`;
    const file = (server, time) => write(`${server.name}.conf`, configText(setup, server, time, places, tokens));
    const start = ({ name, isNatter, shards }) =>
        `${isNatter ? `natter-node --shards ${shards}` : "nats-server"} -c ${name}.conf & ${name}=$!; sleep 1`;
    const send = (client, text) =>
        `printf '${text.replaceAll("\r\n", "\\r\\n").replace(/ {9,}/, (s) => `%${s.length}s`)}' >&$${client}`;
    const connect = (client, time) => [
        `exec {${client.name}}<>/dev/tcp/127.0.0.1/${portOf(client.server, "clients")}`,
        `sed -u 's/^/${client.name}: /' <&$${client.name} & ${client.name}_reader=$!`,
        send(client.name, greeting(setup, client, userOf(setup, tokens[time], client)?.login(""))),
    ];
    const reload = (server) => {
        if (!isPushed(setup, server.site)) return [file(server, "after"), `kill -HUP $${server.name}`];
        if (server !== serversOf(setup, server.site).at(-1)) return [];
        const { login, requests } = pushesOf(tokens.after[server.site]);
        return [
            `exec {admin}<>/dev/tcp/127.0.0.1/${portOf(server.name, "clients")}`,
            send("admin", login + requests.join("")),
        ];
    };
    const timeOf = (step) =>
        setup.steps.some(({ action, id }) => action === "reload" && id < step.id) ? "after" : "before";

    const subscriptionsBefore = (end) =>
        setup.steps.filter(
            ({ action, client, id }) => action.endsWith("subscribe") && client === end.client && id < end.id,
        );
    const commandsOf = (step) => {
        if (step.action === "reload") return setup.servers.flatMap(reload);
        if (step.action === "cut")
            return [
                `ss --kill '( dport >= :6301 and dport < :7400 )'; sleep 3 # only those of ${step.server} were cut`,
            ];
        if (step.action !== "reconnect") return [send(step.client, textOfStep(step))];
        return [
            `kill $${step.client}_reader; exec {${step.client}}>&-`,
            ...connect(named(setup.clients, step.client), timeOf(step)),
            ...subscriptionsBefore(step).flatMap(commandsOf),
        ];
    };

    return [
        ...credsFiles(setup, tokens).map(([name, text]) => write(name, text)),
        ...setup.servers.flatMap((server) => [file(server, "before"), start(server)]),
        ...setup.clients.flatMap((client) => connect(client, "before")),
        ...setup.steps.flatMap((step) => [...commandsOf(step), `sleep 0.2 # after step ${step.id}`]),
        ...(differences.some(({ kind }) => kind === "answer")
            ? ["# Plain subscribers publish an answer to each reply subject."]
            : []),
        "kill $(jobs -p)",
        ...differences.map((difference) => `# ${describeDifference(difference)}`),
    ].join("\n");
}

module.exports = { describeDifference, describeCase };
