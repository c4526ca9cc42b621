"use strict";
// The address of an instance on a machine with several. ../run gives this test 10.0.0.1/24 and fd00::1.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const nats = require("nats");
const { TIMEOUT_MS, programs, spawnChild, until, withCluster } = require("../../support/harness");

for (const host of ["10.0.0.1", "127.0.0.1"]) {
    it(
        `a sidecar that starts at ${host} reports IPv4 after it has reconnected over IPv6`,
        withCluster(async (cluster, t) => {
            const daemon = await cluster.daemon();
            const first = await cluster.node({ args: ["-a", "0.0.0.0"] });
            // Nothing listens at the advertised address, which stands for another machine.
            const second = await cluster.node({ args: ["-a", "::", "--client_advertise", "10.0.0.2:1"] });
            await until(async () => [...(await first.known())].includes(1));
            const servers = `${host}:${first.port},[fd00::1]:${second.port}`;
            const sidecar = spawnChild(programs.natter, ["register", "web", "--connections", "1", "-s", servers], {
                stdio: "ignore",
            });
            t.after(() => sidecar.kill());
            const isAt = ({ name }) =>
                until(async () => (await daemon.json("/services/web?status=ok")).instances[0].node.name === name);

            await isAt(first);
            await first.kill();
            await isAt(second);
            const client = await nats.connect({ servers: second.url });
            t.after(() => client.close());
            assert.equal(
                (await client.request("$SRV.INFO.web", "", { timeout: TIMEOUT_MS })).json().metadata.address,
                "10.0.0.1",
            );
        }),
    );
}
