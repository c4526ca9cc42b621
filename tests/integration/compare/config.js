"use strict";
// config: writes the configuration file of a server. natter-node and nats-server get the same file.

const { serversOf, linksOf, operatorOf, rulesAt } = require("./setup");
const { accountAt } = require("./tokens");

const TIMEOUT_SECONDS = 45;
const NOWHERE = "127.0.0.1:1";

const isEmpty = (value) => value === undefined || (typeof value === "object" && Object.values(value).every(isEmpty));

function render(value, indent = "") {
    if (typeof value !== "object") return JSON.stringify(value);
    const [open, close] = Array.isArray(value) ? "[]" : "{}";
    const members = renderMembers(value, `${indent}  `);
    const line = `${open} ${members.join(", ")} ${close}`;
    if (indent.length + line.length <= 100 && !line.includes("\n")) return line;
    return `${open}\n${members.map((member) => `${indent}  ${member}\n`).join("")}${indent}${close}`;
}

function renderMembers(value, indent) {
    if (Array.isArray(value)) return value.map((member) => render(member, indent));
    return Object.entries(value)
        .filter(([, member]) => !isEmpty(member))
        .map(([key, member]) => `${/^\w+$/.test(key) ? key : JSON.stringify(key)}: ${render(member, indent)}`);
}

class Config {
    constructor(setup, server, time, places, tokens) {
        Object.assign(this, { setup, server, places });
        this.allRules = rulesAt(setup, time);
        this.tokens = tokens[time][server.site];
        this.links = linksOf(setup);
    }

    rules(kind, owner = this.server.site) {
        return this.allRules.filter((rule) => rule.kind === kind && rule.owner === owner);
    }

    options(block, owner) {
        return Object.fromEntries(
            this.rules("option", owner)
                .filter((r) => r.block === block)
                .map((r) => [r.key, r.value]),
        );
    }

    permission(owner, action) {
        const subjects = (effect) =>
            this.rules("permission", owner)
                .filter((rule) => rule.action === action && rule.effect === effect)
                .map((rule) => rule.subject);
        return { allow: subjects("allow"), deny: subjects("deny") };
    }

    users(account) {
        const { setup, server } = this;
        const names = [
            ...setup.clients.filter((client) => client.server === server.name && client.account === account),
            ...setup.remotes.filter((remote) => remote.hub === server.site && remote.hubAccount === account),
        ]
            .map(({ name }) => name)
            .filter((name) => this.rules("lockout", name).length === 0);
        // An account without users would be left out of the file, and a server without users admits everybody.
        return (names.length > 0 ? names : [`nobody_${account.replace("$", "")}`]).map((user) => ({
            user,
            password: "secret",
            permissions: {
                publish: this.permission(user, "publish"),
                subscribe: this.permission(user, "subscribe"),
                ...this.options("permissions", user),
            },
        }));
    }

    mappings(account) {
        return Object.fromEntries(
            this.rules("mapping")
                .filter((r) => r.account === account)
                .map((r) => [r.subject, r.to]),
        );
    }

    account(name) {
        const imports = this.rules("import");
        const exportedTypes = new Set(imports.filter((rule) => rule.from === name).map((rule) => rule.type));
        return {
            users: this.users(name),
            jetstream: this.rules("jetstream").length > 0 ? "enabled" : undefined,
            mappings: this.mappings(name),
            exports: [...exportedTypes].map((type) => ({ [type]: ">" })),
            imports: imports
                .filter((rule) => rule.account === name)
                .map(({ type, from, subject, to, prefix, share }) => ({
                    [type]: { account: from, subject },
                    to,
                    prefix,
                    share,
                })),
        };
    }

    operator() {
        const { setup, server } = this;
        const { resolver } = operatorOf(setup, server.site);
        const { jwt, system, accounts } = this.tokens.operator;
        const isEmptyAtFirst = resolver === "lookup" && server.name === serversOf(setup, server.site)[1]?.name;
        return {
            operator: jwt,
            resolver: resolver === "memory" ? "MEMORY" : { type: "full", dir: `${server.name}.jwt`, timeout: "20s" },
            resolver_preload: Object.fromEntries((isEmptyAtFirst ? [system] : accounts).map((a) => [a.public, a.jwt])),
        };
    }

    serverOptions() {
        const options = this.options("server");
        const rename = ([account, domain]) => [accountAt(this.setup, this.server.site, account), domain];
        options.default_js_domain &&= Object.fromEntries(Object.entries(options.default_js_domain).map(rename));
        return options;
    }

    accounts() {
        const { accounts } = this.setup;
        if (this.tokens) return this.operator();
        if (accounts[0] !== "$G")
            return { accounts: Object.fromEntries(accounts.map((name) => [name, this.account(name)])) };
        return { mappings: this.mappings("$G") };
    }

    // Servers advertise an address where nothing listens, so that all their connections pass the experiment's taps.
    cluster() {
        const { setup, server, places } = this;
        if (serversOf(setup, server.site).length === 1) return undefined;
        return {
            name: server.site,
            listen: places.listen(server, "routes"),
            routes: this.links
                .filter((link) => link.from === server.name && !link.remote)
                .map((link) => `nats-route://${places.dial(link)}`),
            permissions: {
                import: this.permission(server.site, "publish"),
                export: this.permission(server.site, "subscribe"),
            },
            advertise: NOWHERE,
            pool_size: -1,
            compression: "off",
            ping_interval: "30s",
            authorization: { timeout: TIMEOUT_SECONDS },
            ...this.options("cluster"),
        };
    }

    leafnodes() {
        const { setup, server, places } = this;
        const remotes = this.links
            .filter((link) => link.from === server.name && link.remote)
            .map((link) => ({
                ...(operatorOf(setup, link.remote.hub)
                    ? { url: `nats-leaf://${places.dial(link)}`, credentials: `${link.remote.name}.creds` }
                    : { url: `nats-leaf://${link.remote.name}:secret@${places.dial(link)}` }),
                account: accountAt(setup, server.site, link.remote.account),
                compression: "off",
                ...this.options("remote", link.remote.name),
            }));
        const listener = setup.remotes.some((remote) => remote.hub === server.site) && {
            listen: places.listen(server, "leafnodes"),
            advertise: NOWHERE,
            compression: "off",
            authorization: { timeout: TIMEOUT_SECONDS },
            ...this.options("leafnodes"),
        };
        return { ...listener, remotes, reconnect: remotes.length > 0 ? "20ms" : undefined };
    }

    whole() {
        const { setup, server, places } = this;
        const [jetstream] = this.rules("jetstream");
        return {
            server_name: server.name,
            listen: places.listen(server, "clients"),
            ...this.serverOptions(),
            jetstream: jetstream && { store_dir: `${server.name}.store`, domain: jetstream.domain ?? undefined },
            authorization: {
                timeout: TIMEOUT_SECONDS,
                users: setup.accounts[0] === "$G" ? this.users("$G") : undefined,
            },
            ...this.accounts(),
            cluster: this.cluster(),
            leafnodes: this.leafnodes(),
        };
    }
}

// Returns the text of the file at the <time> 'before' or 'after' the reload. <places> gives "host:port" for
// listen(server, 'clients' | 'routes' | 'leafnodes') and for dial(link). <tokens> is from makeTokens().
function configText(setup, server, time, places, tokens) {
    return `${renderMembers(new Config(setup, server, time, places, tokens).whole(), "").join("\n")}\n`;
}

module.exports = { configText };
