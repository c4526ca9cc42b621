"use strict";
// Replacing a leaked cluster password by a reload removes the servers that have only the old one.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { freePort, newFolder, until, withCluster } = require("../../support/harness");

it(
    "removes an intruder, and does not send it the new password",
    withCluster(async (cluster) => {
        const file = path.join(newFolder(), "password");
        const login = `authorization { user: route, password_file: "${file}", timeout: 45 }`;
        const start = async () => {
            const routePort = await freePort();
            return cluster.node({ config: `cluster { listen: "127.0.0.1:${routePort}"\n${login} }` });
        };
        const count = (server, event) => server.log.split(event).length - 1;
        const routes = (node) => count(node, "cluster.joined") - count(node, "cluster.left");

        fs.writeFileSync(file, "leaked\n");
        const daemon = await cluster.daemon({ lines: `cluster { ${login} }` });
        const [a, b, intruder] = [await start(), await start(), await start()];
        await until(() => [a, b, intruder].every((node) => routes(node) === 2));

        fs.writeFileSync(file, "replaced\n");
        for (const server of [a, b, daemon]) {
            server.signal("SIGHUP");
            await server.logs("reload.done");
        }
        await until(
            async () =>
                routes(intruder) === 0 && routes(a) === 1 && routes(b) === 1 && (await daemon.nodes()).length === 2,
            "the others have formed the cluster again",
        );
        assert.doesNotMatch(intruder.log, /route\.unauthorized/, "nobody has dialled it with the new password");
    }),
);
