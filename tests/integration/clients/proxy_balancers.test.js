"use strict";
// The PROXY protocol behind real load balancers: HAProxy sends version 2, and nginx version 1.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const WebSocket = require("ws");
const { connectLine, dial, file, freePort, listen, startNode, startProcess, until } = require("../../support/harness");

const STREAM_MODULE = "/usr/lib/nginx/modules/ngx_stream_module.so";
const HELLO = `${connectLine()}PING\r\n`;

// <ports> are pairs: the balancer's port, and the node's.
const balancers = {
    haproxy: {
        needs: "/usr/sbin/haproxy",
        command: ["/usr/sbin/haproxy", "-db", "-f", file("haproxy.conf")],
        config: (ports) =>
            "global\n maxconn 100\ndefaults\n mode tcp\n timeout connect 45s\n timeout client 45s\n timeout server 45s\n" +
            ports
                .map(
                    ([from, to]) =>
                        `listen p${from}\n bind 127.0.0.1:${from}\n` +
                        ` server node 127.0.0.1:${to} send-proxy-v2 proxy-v2-options crc32c check inter 100 fall 1000\n`,
                )
                .join(""),
    },
    nginx: {
        needs: STREAM_MODULE,
        command: ["/usr/sbin/nginx", "-e", "stderr", "-c", file("nginx.conf")],
        config: (ports) =>
            `load_module ${STREAM_MODULE}; daemon off; master_process off; pid ${file("nginx.pid")}; events {} stream {` +
            ports
                .map(
                    ([from, to]) =>
                        `server { listen 127.0.0.1:${from}; proxy_pass 127.0.0.1:${to}; proxy_protocol on; }`,
                )
                .join("") +
            "}",
    },
};

for (const [name, { needs, command, config }] of Object.entries(balancers)) {
    it(
        `clients behind ${name} have their own addresses and limits`,
        { skip: !fs.existsSync(needs) && `no ${needs}` },
        async (t) => {
            const server = await startNode(
                'proxy_protocol: true\nproxy_protocol_from: "127.0.0.1"\nmax_connections_per_ip: 1',
            );
            t.after(() => server.stop());
            const [port, websocketPort] = [await freePort(), await freePort()];
            fs.writeFileSync(
                file(`${name}.conf`),
                config([
                    [port, server.port],
                    [websocketPort, server.websocketPort],
                ]),
            );
            await startProcess(t, command[0], command.slice(1), { ports: [port, websocketPort] }).isUp();

            const client = listen(dial(port, "127.0.0.2"));
            client.write(HELLO);
            await client.hears(/PONG/);
            const browser = listen(
                new WebSocket(`ws://127.0.0.1:${websocketPort}`, { localAddress: "127.0.0.3" }),
                "message",
            );
            await browser.hears(/^INFO /);
            browser.send(HELLO);
            await browser.hears(/PONG/);
            const { connections } = await server.page("connz");
            assert.ok(connections.some((c) => c.ip === "127.0.0.2" && c.port === client.localPort));
            assert.ok(connections.some((c) => c.ip === "127.0.0.3" && c.type === "websocket"));
            await listen(dial(port, "127.0.0.3")).hears(/maximum connections exceeded/);
        },
    );
}

it("a header that never ends is closed", async (t) => {
    const server = await startNode("proxy_protocol: true");
    t.after(() => server.stop());
    const socket = listen(dial(server.port));
    socket.write("PROXY TCP4");
    await socket.closes();
    await until(() => /neither a PROXY header/.test(server.log));
});
