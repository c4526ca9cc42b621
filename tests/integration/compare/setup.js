"use strict";
// setup: an experiment as plain data, and questions about it.
//
//   accounts  names. Every site has all of them.
//   servers   { name, site, isNatter, shards }. The servers of a site form a cluster, and have the same rules.
//   remotes   { name, site, account, hub, hubAccount, offset, stride }. Server number n of <site> dials server number
//             offset + n * stride of the site <hub>, and logs in as the user <name>.
//   clients   { name, server, account, hasEcho }. A client logs in as the user <name>.
//   rules     { kind, owner, when, ... }: an import, mapping, permission, option, jetstream or lockout (the user is
//             missing). The owner is a site, a remote or a client. With <when>, the rule exists only 'before' or
//             'after' the reload.
//   steps     { id, action, ... }: subscribe, unsubscribe, publish, reload, reconnect (a client) or cut (all routes and
//             leaf connections of a server). The id is also the sid of a subscription, and the payload of a message.
//
// These rules put a site into operator mode, or have an effect only there:
//
//   operator    { resolver, isStrict, hasEmptyLists }. 'memory' gets changes by a reload, and 'full' by a push.
//               'lookup' is 'full' too, but the site's second server starts without the tokens. The Go library leaves
//               empty lists of permissions out of a token, and the JavaScript library does not.
//   signer      { type }: a signing 'key' or a 'scope' signs the user.
//   default     { account, ... }: a permission of the account's users that have none of their own.
//   limit       { account, key, value }. A limit of a user has no account.
//   private     { account, exportType }: this export needs an <activation>. An import may have one that is signed by
//               the 'account' or by a signing 'key', or that has 'expired'.
//   revocation  { account, importer } revokes an activation.

const { covers, rename } = require("./subjects");

// The value of all limits of payload.
const SMALL_PAYLOAD = 1000;

const serversOf = (setup, site) => setup.servers.filter((server) => server.site === site);
const named = (list, name) => list.find((item) => item.name === name);
const serverOfClient = (setup, name) => named(setup.servers, named(setup.clients, name).server);
const operatorOf = (setup, site) => setup.rules.find(({ kind, owner }) => kind === "operator" && owner === site);
const isPushed = (setup, site) => (operatorOf(setup, site)?.resolver ?? "memory") !== "memory";
const rulesAt = (setup, time) => setup.rules.filter((rule) => !rule.when || rule.when === time);

// Returns the names of the clients and remotes that log in to <account> at <site>.
const usersOf = (setup, site, account) =>
    [
        ...setup.clients.filter(
            (client) => serverOfClient(setup, client.name).site === site && client.account === account,
        ),
        ...setup.remotes.filter((remote) => remote.hub === site && remote.hubAccount === account),
    ].map(({ name }) => name);

// Returns all connections between servers: { name, from, to, remote }. Routes have no remote. A server dials only
// servers that come before it in the setup.
function linksOf(setup) {
    const links = [];
    for (const { name: from, site } of setup.servers) {
        const cluster = serversOf(setup, site).map((server) => server.name);
        const index = cluster.indexOf(from);
        for (const to of cluster.slice(0, index)) links.push({ name: `route ${from}-${to}`, from, to });
        for (const remote of setup.remotes.filter((r) => r.site === site)) {
            const hubs = serversOf(setup, remote.hub);
            const to = hubs[(remote.offset + index * remote.stride) % hubs.length].name;
            links.push({ name: `leaf connection ${from}-${to} (${remote.name})`, from, to, remote });
        }
    }
    return links;
}

// Returns the setup without the parts that refer to something missing.
function pruned(setup) {
    const sites = setup.servers.map((server) => server.site);
    const remotes = setup.remotes.filter((remote) => sites.includes(remote.site) && sites.includes(remote.hub));
    const clients = setup.clients.filter((client) => named(setup.servers, client.server));
    const rules = setup.rules.filter(
        ({ owner }) => sites.includes(owner) || named(remotes, owner) || named(clients, owner),
    );
    const steps = setup.steps.filter(
        (step) =>
            (!step.client || named(clients, step.client)) &&
            (!step.server || named(setup.servers, step.server)) &&
            (!step.sid || setup.steps.some(({ id }) => id === step.sid)),
    );
    return { ...setup, remotes, clients, rules, steps };
}

// Returns the patterns [from, to] between which a mapping or an import passes messages.
function renamingOf({ type, subject, to, prefix }) {
    if (type === "service") return [to ?? subject, subject];
    return [subject, prefix ? `${prefix}.${subject}` : (to ?? subject)];
}

// Returns all subjects that the message of a step may have on its way, in any account and at any site.
function subjectsOf(setup, step) {
    const renamings = setup.rules.filter(({ kind }) => kind === "mapping" || kind === "import").map(renamingOf);
    renamings.push(["$JS.*.API.$KV.>", "$KV.>"], ["$JS.*.API.>", "$JS.API.>"]);
    const subjects = new Set([step.subject]);
    for (const subject of subjects) {
        for (const [from, to] of renamings)
            if (covers(from, subject) && subject.length < 30) subjects.add(rename(subject, from, to));
    }
    return [...subjects];
}

// Tells whether <site> is <top>, or one of the leaf nodes below it.
function isBelow(setup, site, top) {
    return site === top || setup.remotes.some((remote) => remote.site === site && isBelow(setup, remote.hub, top));
}

module.exports = {
    SMALL_PAYLOAD,
    serversOf,
    named,
    serverOfClient,
    operatorOf,
    isPushed,
    rulesAt,
    usersOf,
    linksOf,
    pruned,
    renamingOf,
    subjectsOf,
    isBelow,
};
