"use strict";
// Imports between accounts in operator mode, while tokens change. Importers and exporters are on different servers.
// If NATTER_NATS_SERVER has the path of a nats-server, that is one of the two.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { TIMEOUT_MS, until } = require("../../support/harness");
const { Key, Operator } = require("../../support/js/operator.js");
const { ask, login, operatorServer } = require("../../support/js/resolvers.js");

const natsServer = process.env.NATTER_NATS_SERVER;
const layouts = natsServer
    ? {
          "a nats-server has the exporter": [natsServer, undefined],
          "a nats-server has the importer": [undefined, natsServer],
      }
    : { "two nodes": [] };

function collect(nc, ...patterns) {
    const received = [];
    for (const pattern of patterns)
        nc.subscribe(pattern, { callback: (_, message) => received.push(`${message.subject} ${message.string()}`) });
    return received;
}

it("the flows of the vectors arrive as they should", async (t) => {
    const vector = (name) => fs.readFileSync(path.join(__dirname, "../../support/jwt-vectors", name), "utf8");
    const server = await operatorServer(t, undefined, { config: vector("operator.conf"), preload: [], isEmpty: true });
    for (const flow of JSON.parse(vector("flows.json"))) {
        const [from, to] = [await login(t, server, flow.from), await login(t, server, flow.to)];
        const received = collect(to, flow.subscribe);
        await to.flush();
        from.publish(flow.publish, "hi");
        await from.flush();
        await (flow.arrives ? until(() => received.length > 0, flow.name) : to.flush());
        assert.deepEqual(received, flow.arrives ? [`${flow.arrives} hi`] : [], flow.name);
    }
});

for (const [layout, [exporterProgram, importerProgram]] of Object.entries(layouts)) {
    it(`${layout}: imports follow the tokens of both accounts`, async (t) => {
        const operator = await Operator.create();
        const exporting = await operatorServer(t, operator, {
            routes: [],
            program: exporterProgram,
            text: "server_name: exporting",
        });
        const importing = await operatorServer(t, operator, {
            routes: [exporting],
            program: importerProgram,
            text: "server_name: importing",
        });
        const push = async (token) => {
            const answers = await ask(
                exporting.admin.nc,
                "$SYS.REQ.CLAIMS.UPDATE",
                token,
                (texts) => texts.length === 2,
            );
            assert.deepEqual(
                answers.map((text) => JSON.parse(text).data?.code),
                [200, 200],
                String(answers),
            );
        };
        await until(async () => {
            const answers = collect(exporting.admin.nc, "list");
            exporting.admin.nc.publish("$SYS.REQ.CLAIMS.LIST", "", { reply: "list" });
            return until(() => answers.length >= 2, "both answer", 200);
        }, "the servers know each other");

        const signer = new Key("A");
        const exportsWith = (revocations) => [
            { subject: "open", type: "stream" },
            { subject: "p.>", type: "stream", token_req: true, revocations },
            { subject: "q.*", type: "service", token_req: true, revocations, response_type: "Stream" },
        ];
        const shop = await operator.account("shop", { exports: exportsWith(), signing_keys: [signer.public] });
        const web = await operator.account("web");
        const importsWith = async (options) => [
            { account: shop.public, type: "stream", subject: "open" },
            {
                account: shop.public,
                type: "stream",
                subject: "p.>",
                local_subject: "mine.>",
                token: options && (await shop.activation(web, "stream", "p.>", options)),
            },
            {
                account: shop.public,
                type: "service",
                subject: "q.*",
                local_subject: "ask.*",
                token: options && (await shop.activation(web, "service", "q.*", options)),
            },
        ];
        const activate = async (options) => push(await web.update({ imports: await importsWith(options) }));

        if (importerProgram) await push(shop.jwt); // a nats-server does not load an exporter because of a push
        await activate({ iat: 1000 });
        const importer = await login(t, importing, await web.user("importer"));
        const received = collect(importer, "mine.>", "reply.*", "open");
        await importer.flush();
        let exporter,
            count = 0;

        // The message to "open" comes last, so it shows that nothing more will arrive.
        const streams = async () => {
            const number = ++count;
            exporter.publish("p.x", String(number));
            exporter.publish("open", String(number));
            await until(() => received.includes(`open ${number}`), "the public stream arrives", 500);
            return received.filter((text) => text === `mine.x ${number}`).length;
        };
        const responds = async () => {
            const number = ++count;
            importer.publish("ask.7", "", { reply: `reply.${number}` });
            return until(() => received.includes(`reply.${number} second q.7`), "both responses arrive", 500);
        };
        const areActive = async () => {
            await until(async () => (await streams()) === 1, "the stream arrives once");
            await until(responds, "the service responds");
        };
        const areInactive = async () => {
            await until(async () => (await streams()) === 0, "the stream stops");
            await until(
                () =>
                    importer.request("ask.7", "", { timeout: TIMEOUT_MS }).then(
                        () => false,
                        (error) => error.code === "503",
                    ),
                "nobody responds",
            );
        };

        await t.test("they start when the token of the exporter arrives", async () => {
            await push(shop.jwt);
            exporter = await login(t, exporting, await shop.user("exporter"));
            exporter.subscribe("q.*", {
                callback: (_, m) => ["first", "second"].forEach((text) => m.respond(`${text} ${m.subject}`)),
            });
            await areActive();
        });
        if (importerProgram) return; // the rest is up to the importer's server

        const step = (name, change, check) => t.test(name, () => change().then(check));
        await step(
            "they stop when the activations are revoked",
            async () => push(await shop.update({ exports: exportsWith({ [web.public]: 1000 }) })),
            areInactive,
        );
        await step("they start with newer activations", () => activate({ signer }), areActive);
        await step(
            "they stop when the signing key is gone",
            async () => push(await shop.update({ signing_keys: [] })),
            areInactive,
        );
        await step("they start with activations of the account", () => activate({}), areActive);
        await step(
            "they stop when the activations expire",
            () => activate({ exp: Math.floor(Date.now() / 1000) }),
            areInactive,
        );
        await step("old subscriptions work again after a renewal", () => activate({}), areActive);
        await step("they stop without activations", () => activate(), areInactive);
    });
}
