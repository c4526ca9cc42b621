"use strict";
// In operator mode, an export that needs an activation token, or names its importer in the subject, reaches no further
// account through a chain of imports.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { until } = require("../../support/harness");
const { Operator } = require("../../support/js/operator.js");
const { ask, login, operatorServer } = require("../../support/js/resolvers.js");

it("a chain passes on only public exports, and follows a change of the exporter's token", async (t) => {
    const operator = await Operator.create();
    const server = await operatorServer(t, operator);
    const push = (token) => ask(server.admin.nc, "$SYS.REQ.CLAIMS.UPDATE", token, (texts) => texts.length === 1);
    const exportsWith = (token_req) => [
        { subject: "rates", type: "stream" },
        { subject: "pay", type: "stream", token_req },
        { subject: "own.*", type: "stream", account_token_position: 2 },
        { subject: "quote", type: "service" },
        { subject: "charge", type: "service", token_req },
    ];
    const bank = await operator.account("bank", { exports: exportsWith(true) });
    const shop = await operator.account("shop");
    const from = (account, type, subject, more) => ({ account: account.public, type, subject, ...more });
    const ads = await operator.account("ads", {
        imports: [from(shop, "stream", ">"), from(shop, "service", ">", { local_subject: "ask.>" })],
    });
    await push(bank.jwt);
    await push(
        await shop.update({
            exports: [
                { subject: ">", type: "stream" },
                { subject: ">", type: "service" },
            ],
            imports: [
                from(bank, "stream", "rates"),
                from(bank, "stream", "pay", { token: await bank.activation(shop, "stream", "pay") }),
                from(bank, "stream", `own.${shop.public}`, { local_subject: "own" }),
                from(bank, "service", "quote"),
                from(bank, "service", "charge", { token: await bank.activation(shop, "service", "charge") }),
            ],
        }),
    );
    await push(ads.jwt);

    const join = async (account, ...subjects) => {
        const nc = await login(t, server, await account.user("user"));
        const received = [];
        for (const subject of subjects) nc.subscribe(subject, { callback: () => received.push(subject) });
        await nc.flush();
        return { nc, received };
    };
    const streams = ["pay", "own", "rates"];
    const [atBank, atShop, atAds] = [
        await join(bank, "charge", "quote"),
        await join(shop, ...streams),
        await join(ads, ...streams),
    ];
    // The public subjects come last, so they show that nothing more will arrive.
    const round = async () => {
        for (const { received } of [atBank, atShop, atAds]) received.length = 0;
        for (const subject of ["pay", `own.${shop.public}`, "rates"]) atBank.nc.publish(subject);
        for (const subject of ["ask.charge", "ask.quote"]) atAds.nc.publish(subject);
        await until(() => [atBank, atShop, atAds].every(({ received }) => /rates|quote/.test(received)));
        assert.deepEqual(atShop.received, streams);
        return String([...atAds.received, ...atBank.received]);
    };

    assert.equal(await round(), "rates,quote");
    await push(await bank.update({ exports: exportsWith(false) }));
    await until(async () => (await round()) === "pay,rates,charge,quote", "public exports are passed on");
    await push(await bank.update({ exports: exportsWith(true) }));
    await until(async () => (await round()) === "rates,quote", "they are private again");
});
