"use strict";
// New tokens and the end of an account: their effect on leaf connections and in the monitoring endpoints.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { file, freePort, isReference, onFreePorts, startServer, until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator.js");
const { FUTURE, accountWithUsers, deletion, login, operatorServer } = require("../../support/js/resolvers.js");

const hasLeafs = (node, count) =>
    until(async () => (await node.page("leafz")).leafnodes === count, `${count} leaf connections`);

const plainNode = (t, config) => startServer({ config, killAfter: t });

// Calls begin() with the options for a leaf port. The server that it returns gets the member <leafUrl>.
const withLeafPort = (begin) =>
    onFreePorts(async () => {
        const address = `127.0.0.1:${await freePort()}`;
        return Object.assign(await begin(`leafnodes { listen: "${address}", authorization { timeout: 45 } }`), {
            leafUrl: `nats-leaf://${address}`,
        });
    });

it("a lower limit of leaf nodes closes only those above it", { skip: isReference }, async (t) => {
    const operator = await Operator.create();
    const shop = await accountWithUsers(operator, "shop");
    const hub = await withLeafPort((text) => operatorServer(t, operator, { preload: operator.accounts, text }));
    fs.writeFileSync(file("ann.creds"), shop.ann.creds);
    await Promise.all(
        ["a", "b", "c"].map((name) =>
            plainNode(t, `leafnodes { remotes: [{ url: "${hub.leafUrl}", credentials: "${file("ann.creds")}" }] }`),
        ),
    );
    await hasLeafs(hub, 3);
    const ids = async () => (await hub.page("leafz")).leafs.map((leaf) => leaf.port);
    const before = await ids();

    await hub.admin.push(await shop.update({ limits: { leaf: 2 } }, { iat: FUTURE }));
    await hasLeafs(hub, 2);
    assert.equal((await ids()).filter((id) => before.includes(id)).length, 2);
});

for (const end of ["expires", "is deleted"]) {
    it(`a node stays away from its hub from when the local account ${end} until it has a new token`, async (t) => {
        const operator = await Operator.create();
        const shop = await operator.account("shop");
        const hub = await withLeafPort((text) => plainNode(t, text));
        const node = await operatorServer(t, operator, {
            preload: operator.accounts,
            more: "allow_delete: true",
            text: `leafnodes { reconnect: 1, remotes: [{ url: "${hub.leafUrl}", account: ${shop.public} }] }`,
        });
        const isExpired = async () => (await node.page(`accountz?acc=${shop.public}`)).account_detail.expired;
        await hasLeafs(node, 1);
        assert.equal(await isExpired(), false);

        if (end === "expires")
            await node.admin.push(await shop.update({}, { iat: FUTURE, exp: Math.floor(Date.now() / 1000) + 1 }));
        else await node.admin.delete(deletion(operator.key, [shop]));
        await hasLeafs(node, 0);
        assert.equal(await isExpired(), true);
        if (!isReference) await node.logs(/leafnode\.failed.*the local account has no valid token/);

        await node.admin.push(await shop.update({}, { iat: FUTURE + 1 }));
        await hasLeafs(node, 1);
        assert.equal(await isExpired(), false);
    });
}

it("/accountz lists revoked users and activations", async (t) => {
    const operator = await Operator.create();
    const shop = await accountWithUsers(operator, "shop");
    await shop.update({
        revocations: { [shop.bob.public]: 1700000000 },
        exports: [{ name: "a", subject: "a", type: "stream", token_req: true, revocations: { "*": 1600000000 } }],
    });
    const node = await operatorServer(t, operator, { preload: operator.accounts, isEmpty: true });
    await login(t, node, shop.ann);
    const { account_detail: detail } = await node.page(`accountz?acc=${shop.public}`);
    const seconds = (times) => Object.entries(times).map(([key, time]) => [key, Date.parse(time) / 1000]);
    assert.deepEqual(seconds(detail.revoked_user), [[shop.bob.public, 1700000000]]);
    assert.deepEqual(seconds(detail.exports[0].revoked_activations), [["*", 1600000000]]);
});

it("a push with services that overlap only through $1 is reported", async (t) => {
    const operator = await Operator.create();
    const [shop, bank] = [await operator.account("shop"), await operator.account("bank")];
    const node = await operatorServer(t, operator);
    const service = { type: "service", account: bank.public };
    const push = async (subject) =>
        node.admin.push(
            await shop.update({
                imports: [
                    { ...service, subject: "b.*", local_subject: "a.$1" },
                    { ...service, subject },
                ],
            }),
        );
    assert.match((await push("a.b")).data.message, /overlapping subject namespace/);
    assert.equal((await push("c.b")).data.message, "jwt updated");
});
