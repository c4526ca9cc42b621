"use strict";
// served_client: natter.js as a node serves it, for the tests of the JavaScript client.

const { clusterBlock, startNode, until } = require("../../support/harness");

const urlOf = (node) => `http://127.0.0.1:${node.websocketPort}`;
const importText = (text) => import(`data:text/javascript,${encodeURIComponent(`${text}//# sourceURL=natter.js`)}`);

let source;

// <constants> replace those of the client.
async function importClient(node, constants = {}) {
    source ??= await (await fetch(`${urlOf(node)}/natter.js`)).text();
    const replace = (_, name, value) => `const ${name} = ${constants[name] ?? value}`;
    return importText(source.replace(/^const (\w+) = (\w+)/gm, replace));
}

// Starts <count> nodes, and returns the client's exports with <nodes>. Its connect() knows the URLs of all nodes, logs
// in as "backend" unless it gets a token, and closes the client after the test.
async function startWithClient(t, settings, { count = 1, constants } = {}) {
    const [nodes, clients] = [[], []];
    t.after(() => clients.forEach((client) => client.close()));
    while (nodes.length < count) {
        const routes = nodes.map(({ routePort }) => routePort);
        const config = (node) => `${settings}\n${count > 1 ? clusterBlock(node, routes) : ""}`;
        nodes.push(await startNode(config, "no_tls: true, http: true", { killAfter: t }));
    }
    for (const node of nodes)
        await until(
            async () => (await node.page("routez")).num_routes === count - 1 && (await node.fetch("readyz")).ok,
        );
    const library = await importClient(nodes[0], constants);
    function connect(options = {}, { connect } = library) {
        const url = count === 1 ? urlOf(nodes[0]) : nodes.map(urlOf);
        clients.push(connect({ url, ...(!options.token && { user: "backend", pass: "x" }), ...options }));
        return clients.at(-1);
    }
    return { ...library, connect, nodes };
}

module.exports = { importClient, importText, startWithClient, urlOf };
