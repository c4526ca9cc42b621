// incidents: reads /incidents, as events for the views and the charts.
//
// An event is { key, at, kind, severity, text, what, node: { id, name, cluster }, client, service }. <text> is a whole
// sentence, and <what> its part after the name. <client> is null or { cid, name, user, account, ip }, and <service>
// null or { name, account }. A leaf node has an account, too.

import { get } from "./api.js";

const NODE_EVENTS = 100;
const CLIENT_EVENTS = 30;

const SEVERITIES = {
    "node.lost": "critical",
    "client.cut_off": "warning",
    "node.drained": "draining",
    "node.joined": "ok",
    "node.returned": "ok",
    "node.replaced": "ok",
    "node.undrained": "ok",
    "service.down": "critical",
    "service.up": "ok",
    "service.broken": "warning",
    "service.recovered": "ok",
};

function eventOf({
    at,
    kind,
    text: what,
    node: name = "",
    node_id: id,
    cluster = "",
    cid,
    client: clientName,
    user,
    account,
    ip,
    service,
    instance,
}) {
    const client = kind.startsWith("client.") ? { cid, name: clientName ?? `client ${cid}`, user, account, ip } : null;
    return {
        key: `${kind} ${id} ${cid} ${account} ${service} ${instance} ${at}`,
        at,
        kind,
        severity: SEVERITIES[kind] ?? "info",
        what,
        node: { id, name, cluster, account: kind.startsWith("node.") ? account : undefined },
        client,
        service: service ? { name: service, account } : null,
        text: client === null ? `${service ?? name} ${what}` : `${client.name} on ${name} ${what}`,
    };
}

// <query> has the parameters of /incidents.
export async function readEvents(query) {
    const { incidents, total } = await get(`incidents?${new URLSearchParams(query)}`);
    return { events: incidents.map(eventOf), total };
}

// The newest first. A burst of client events does not hide what has happened to nodes.
export async function readLatestEvents(query = {}) {
    const lists = await Promise.all([
        readEvents({ ...query, kind: "node", limit: NODE_EVENTS }),
        readEvents({ ...query, kind: "client,service", limit: CLIENT_EVENTS }),
    ]);
    return lists.flatMap((list) => list.events).sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
}
