"use strict";
// A leaf node moves between two hubs that know the same loop subjects, as they do below a third hub.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { connectLine, dial, joinRaw, listen, startServer, until } = require("../../support/harness");

// Each of these shows a loop if it arrives twice, and a node needs many turns to remove them all.
const LOOP_INTEREST = Array.from({ length: 30000 }, (_, i) => `LS+ $LDS.${i}\r\n`).join("");

async function startHub(t) {
    const hub = await startServer({
        killAfter: t,
        config: ({ leafPort }) => `leafnodes { listen: "127.0.0.1:${leafPort}" }`,
    });
    hub.site = listen(dial(hub.leafPort));
    t.after(() => hub.site.destroy());
    hub.site.write(`${connectLine({ name: "site" })}${LOOP_INTEREST}LS+ news\r\nPING\r\n`);
    await hub.site.hears(/PONG/);
    return hub;
}

it("the interest of a former hub does not look like a loop at the next one", async (t) => {
    const [former, next] = [await startHub(t), await startHub(t)];
    const leaf = await startServer({
        killAfter: t,
        config: (_, hub = former) => `leafnodes { remotes: [{ url: "nats://127.0.0.1:${hub.leafPort}" }] }`,
    });
    const publisher = await joinRaw(leaf.port, {});
    const reaches = (hub) =>
        until(async () => {
            await publisher.ask("PUB news 0\r\n\r\n");
            return hub.site.text.includes("LMSG news") || hub.log.includes("leafnode.loop");
        });

    await reaches(former);
    await leaf.reloadAndWait(next);
    await reaches(next);
    assert.doesNotMatch(next.log, /leafnode\.loop/);
});
