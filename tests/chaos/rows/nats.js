"use strict";
// nats: subscribers, and a service in a plain queue group, with nats.js. All are pods.

const { pause } = require("../../support/harness");
const { connectNats, inTime, several } = require("../clients.js");
const { Feed } = require("../feed.js");
const { ANY_NODE, SPREAD_MS } = require("../promises.js");

async function connectPod(row, site, pod) {
    const client = await connectNats(row, site, pod);
    (async () => {
        for await (const { error } of client.status())
            if (/maximum connections/.test(error?.message)) row.fault("false errors in a reconnect", error.message);
    })();
    return client;
}

module.exports = async (row, site) => {
    const feed = new Feed(row, "messages");
    const handledBy = new Map();
    let requests = 0;

    const services = await several(9, async () => {
        const service = await connectPod(row, site, "shop.worker");
        const { receive } = feed.reader(service.connection);
        service.subscribe("shop.orders.*", { callback: (_, message) => receive(message.string()) });
        service.subscribe("shop.echo", {
            queue: "echo",
            callback: (_, request) => {
                if (handledBy.has(request.string())) row.fault("requests twice", request.string());
                handledBy.set(request.string(), service);
                request.respond(request.data);
            },
        });
        await service.flush();
        return service;
    });

    // A request and its response are plain messages, so a reconnect of either side can lose them.
    function explain(error, caller, service, at) {
        const end = at + row.wayMsMax;
        const breaks = (service ? [service] : services).flatMap(({ connection }) =>
            connection.breaksIn(at - SPREAD_MS, end),
        );
        if (error.isNoResponders?.() && breaks.some(({ isExpiry }) => isExpiry))
            return { measure: "no responders at the expiry" };
        // Nodes choose a service only for a moment after it has left.
        const wasLeaving = !error.isNoResponders?.() && breaks.some(({ from }) => from >= at - SPREAD_MS);
        return {
            isExcused: wasLeaving || caller.wasDeaf(at, end),
            nodes: [...caller.nodesIn(at, end), ...(service?.connection.nodesIn(at, end) ?? [ANY_NODE])],
        };
    }

    async function ask(client) {
        const [id, at] = [String(requests++), Date.now()];
        const response = await client.request("shop.echo", id, { timeout: 2 * row.wayMsMax }).catch(async (error) => {
            await pause(SPREAD_MS); // a library may report the error before the disconnect
            throw Object.assign(error, explain(error, client.connection, handledBy.get(id), at));
        });
        if (response.string() !== id) row.fault("responses wrong", `${response.string()} for ${id}`);
    }

    await several(4, async () => {
        const client = await connectPod(row, site, "shop.caller");
        row.repeat("requests", { everyMs: 200, burst: 50 }, () => ask(client));
        row.repeat("publishes", { everyMs: 200, burst: 200 }, () =>
            feed.publish(client.connection, (payload, number) => {
                client.publish(`shop.orders.${number}`, payload);
                return inTime(client.flush());
            }),
        );
    });
};
