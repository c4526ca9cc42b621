"use strict";
// generate: makes a setup from a seed. setup.js describes the result.

const { SMALL_PAYLOAD, serversOf, usersOf } = require("./setup");
const { overlap } = require("./subjects");

// Few subjects, so that rules, subscriptions and messages often meet.
const FIRST_TOKENS = ["a", "b", "c"];
const RESERVED_SUBJECTS = [
    "$KV.b.k",
    "$OBJ.b.k",
    "$JS.API.INFO",
    "$JS.d.API.INFO",
    "$JS.e.API.INFO",
    "$JS.d.API.$KV.b.k",
    "$JS.EVENT.x",
    "$JS.ACK.s.c.1.1.1.1.0",
    "$NRG.x",
];
const RESERVED_PATTERNS = ["$KV.>", "$KV.*.k", "$OBJ.>", "$JS.>", "$JS.API.>", "$JS.*.API.>", "$JS.d.API.>"];

// For the permissions of scoped users. tokens.js has the tags.
const TEMPLATES = [
    "{{tag(first)}}.x",
    "a.{{tag(last)}}",
    "{{account-tag(first)}}.>",
    "{{tag(first)}}.{{account-tag(last)}}",
    "{{tag(absent)}}.>",
    "_INBOX.{{name()}}.>",
];

// Each site is [name, fewest servers, most servers, the site that it dials].
const SHAPES = [
    [["one", 1, 1]],
    [["one", 2, 3]],
    [
        ["hub", 1, 1],
        ["east", 1, 1, "hub"],
    ],
    [
        ["hub", 1, 2],
        ["east", 1, 1, "hub"],
        ["west", 1, 1, "hub"],
    ],
    [
        ["hub", 2, 2],
        ["east", 2, 2, "hub"],
    ],
    [
        ["hub", 1, 1],
        ["middle", 1, 2, "hub"],
        ["end", 1, 1, "middle"],
    ],
];

class Random {
    constructor(seed) {
        this.state = seed;
    }

    fraction() {
        // a counter, mixed by the finalizer of MurmurHash3
        let x = (this.state = (this.state + 0x9e3779b9) | 0);
        x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
        x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
        return ((x ^ (x >>> 16)) >>> 0) / 2 ** 32;
    }

    chance(probability) {
        return this.fraction() < probability;
    }
    between(min, max) {
        return min + Math.floor(this.fraction() * (max - min + 1));
    }
    pick(list) {
        return list[this.between(0, list.length - 1)];
    }
    repeat(min, max, action) {
        for (let n = this.between(min, max); n > 0; n--) action();
    }
}

class Generator {
    constructor(seed, isOperator) {
        this.random = new Random(isOperator ? -seed * 7919 : seed);
        this.accounts = this.random.pick([[isOperator ? "A" : "$G"], ["A", "B"], ["A", "B"], ["A", "B", "C"]]);
        this.reservedShare = this.random.pick([0, 0, 0.1, 0.4]);
        this.hasReload = this.random.chance(isOperator ? 0.6 : 0.4);
        this.setup = { accounts: this.accounts, servers: [], remotes: [], clients: [], rules: [], steps: [] };
    }

    // --- subjects

    plainSubject() {
        const { random } = this;
        const middle = random.chance(0.2) ? `${random.pick(FIRST_TOKENS)}.` : "";
        return `${random.pick(FIRST_TOKENS)}.${middle}${random.pick(["x", "y"])}`;
    }

    subject() {
        return this.random.chance(this.reservedShare) ? this.random.pick(RESERVED_SUBJECTS) : this.plainSubject();
    }

    pattern() {
        const { random } = this;
        if (random.chance(this.reservedShare)) return random.pick([...RESERVED_SUBJECTS, ...RESERVED_PATTERNS]);
        const first = random.pick(FIRST_TOKENS);
        return random.pick([this.plainSubject(), this.plainSubject(), `${first}.*`, `${first}.>`, `${first}.>`, "*.x"]);
    }

    // Returns a pattern, and another one to which a mapping or an import can rename it.
    renaming() {
        const [from, to] = [this.random.pick(FIRST_TOKENS), this.random.pick(FIRST_TOKENS)];
        return this.random.pick([
            [this.plainSubject(), this.plainSubject()],
            [`${from}.*`, `${to}.$1`],
            [`${from}.>`, `${to}.>`],
            [`${from}.*.*`, `${to}.$2.$1`],
        ]);
    }

    // --- servers and clients

    addSites() {
        const { random, setup } = this;
        for (const [site, min, max, hub] of random.pick(SHAPES)) {
            for (let n = 1, count = random.between(min, max); n <= count; n++)
                setup.servers.push({ name: `${site}${n}`, site, isNatter: false, shards: random.between(1, 2) });
            if (hub) this.addRemotes(site, hub);
        }
    }

    addRemotes(site, hub) {
        const { random, accounts, setup } = this;
        const pairs = random.chance(0.5)
            ? [[random.pick(accounts), random.pick(accounts)]]
            : accounts.map((a) => [a, a]);
        for (const [account, hubAccount] of pairs) {
            const name = `r${setup.remotes.length + 1}`;
            setup.remotes.push({
                name,
                site,
                account,
                hub,
                hubAccount,
                offset: random.between(0, 1),
                stride: random.between(0, 1),
            });
        }
    }

    addClients() {
        const { random, setup } = this;
        const add = (server) =>
            setup.clients.push({
                name: `c${setup.clients.length + 1}`,
                server: server.name,
                account: random.pick(this.accounts),
                hasEcho: random.chance(0.9),
            });
        for (const server of setup.servers) random.repeat(1, 2, () => add(server));
        random.repeat(2, 3, () => add(random.pick(setup.servers)));
    }

    placeNatter() {
        const { random, setup } = this;
        const places = setup.servers.filter(
            (s) => !setup.rules.some((r) => r.kind === "jetstream" && r.owner === s.site),
        );
        const share = random.pick([1, 0.5, 0.5]);
        for (const server of places) server.isNatter = random.chance(share);
        random.pick(places).isNatter = true;
    }

    // --- rules

    // Adds a rule that a reload may add or remove.
    addChangeable(rule) {
        const when = this.hasReload && this.random.pick(["before", "after", null, null]);
        this.setup.rules.push(when ? { ...rule, when } : rule);
    }

    addImport(site) {
        const { random, accounts, setup } = this;
        const index = random.between(1, accounts.length - 1); // accounts import from earlier ones, so there is no cycle
        const [subject, to] = this.renaming();
        const type = random.pick(["stream", "service"]);
        const rule = {
            kind: "import",
            owner: site,
            type,
            account: accounts[index],
            from: accounts[random.between(0, index - 1)],
            subject,
        };
        Object.assign(
            rule,
            random.pick([{}, { to }, type === "stream" ? { prefix: random.pick(FIRST_TOKENS) } : { share: true }]),
        );
        if (type === "service" && rule.to) [rule.subject, rule.to] = [to, subject].map((s) => s.replace(/\$\d/g, "*"));

        const isTwin = (r) =>
            r.kind === "import" &&
            r.owner === site &&
            r.account === rule.account &&
            r.type === type &&
            (type === "stream" ? r.subject === rule.subject : overlap(r.to ?? r.subject, rule.to ?? rule.subject));
        if (!setup.rules.some(isTwin)) this.addChangeable(rule); // nats-server refuses those
    }

    addMapping(site) {
        const [subject, to] = this.renaming();
        const account = this.random.pick(this.accounts);
        const isRival = (r) =>
            r.kind === "mapping" && r.owner === site && r.account === account && overlap(r.subject, subject);
        // nats-server chooses at random between mappings that overlap.
        if (!this.setup.rules.some(isRival)) this.addChangeable({ kind: "mapping", owner: site, account, subject, to });
    }

    addPermissions(owner, more = {}) {
        const { random, setup } = this;
        random.repeat(1, 2, () => {
            const rule = {
                kind: "permission",
                owner,
                action: random.pick(["publish", "subscribe"]),
                effect: random.pick(["allow", "deny"]),
                ...more,
            };
            random.repeat(1, 2, () => this.addChangeable({ ...rule, subject: this.pattern() }));
            if (rule.effect === "allow" && random.chance(0.8)) setup.rules.push({ ...rule, subject: "_INBOX.>" });
        });
    }

    maybeAddOption(probability, owner, block, key, value) {
        if (this.random.chance(probability)) this.setup.rules.push({ kind: "option", owner, block, key, value });
    }

    addSiteRules(site) {
        const { random, accounts, setup } = this;
        const size = setup.servers.filter((s) => s.site === site).length;
        if (accounts.length > 1 && random.chance(0.7)) random.repeat(1, 3, () => this.addImport(site));
        if (random.chance(0.4)) random.repeat(1, 3, () => this.addMapping(site));
        if (size > 1 && random.chance(0.25)) this.addPermissions(site);

        // JetStream in a cluster would have to elect a leader, which takes seconds.
        const hasPlaceForNatter =
            new Set(setup.servers.map((s) => s.site)).size >
            1 + setup.rules.filter((r) => r.kind === "jetstream").length;
        if (size === 1 && hasPlaceForNatter && random.chance(this.reservedShare ? 0.5 : 0.1))
            setup.rules.push({ kind: "jetstream", owner: site, domain: random.pick([null, "d", "d", "e"]) });
        else if (this.reservedShare)
            this.maybeAddOption(0.15, site, "server", "default_js_domain", {
                [random.pick(accounts)]: random.pick(["d", ""]),
            });

        this.maybeAddOption(0.1, site, "server", "max_payload", SMALL_PAYLOAD);
        this.maybeAddOption(0.05, site, "server", "max_subscriptions", 50);
        this.maybeAddOption(0.2, site, "cluster", "no_advertise", true);
        this.maybeAddOption(0.15, site, "leafnodes", "no_advertise", true);
        this.maybeAddOption(0.08, site, "leafnodes", "isolate", true);
    }

    addRemoteRules({ name, site, hub }) {
        const { random, setup } = this;
        if (random.chance(0.35)) this.addPermissions(name);
        this.maybeAddOption(0.15, name, "remote", "deny_imports", [this.pattern()]);
        this.maybeAddOption(0.15, name, "remote", "deny_exports", [this.pattern()]);
        this.maybeAddOption(0.08, name, "remote", "request_isolation", true);
        if (setup.servers.filter((s) => s.site === site || s.site === hub).length === 2)
            this.maybeAddOption(0.1, name, "remote", "hub", true);
    }

    addRules() {
        const { random, setup } = this;
        for (const site of new Set(setup.servers.map((s) => s.site))) this.addSiteRules(site);
        for (const remote of setup.remotes) this.addRemoteRules(remote);
        for (const { name } of setup.clients) {
            if (random.chance(0.15)) this.addPermissions(name);
            if (random.chance(0.03))
                this.addChangeable({
                    kind: "option",
                    owner: name,
                    block: "permissions",
                    key: "allow_responses",
                    value: true,
                });
            if (this.hasReload && random.chance(0.03))
                setup.rules.push({ kind: "lockout", owner: name, when: "after" });
        }
    }

    // --- operator mode

    addUserRules(owner) {
        const { random, setup } = this;
        const type = random.pick([null, null, "key", "scope"]);
        const isClient = setup.clients.some(({ name }) => name === owner);
        if (type) setup.rules.push({ kind: "signer", owner, type });
        if (!isClient) return;
        if (type === "scope") {
            const action = random.pick(["publish", "subscribe"]);
            const effect = random.pick(["allow", "allow", "deny"]);
            random.repeat(0, 2, () =>
                setup.rules.push({ kind: "permission", owner, action, effect, subject: random.pick(TEMPLATES) }),
            );
        }
        if (random.chance(0.05)) this.addChangeable({ kind: "limit", owner, key: "subs", value: random.between(1, 4) });
        if (random.chance(0.05)) this.addChangeable({ kind: "limit", owner, key: "payload", value: SMALL_PAYLOAD });
        if (this.hasReload && random.chance(0.08))
            setup.rules.push({
                kind: "lockout",
                owner,
                when: random.pick(["before", "after", "after"]),
                isKeyRemoved: random.chance(0.5),
            });
    }

    addAccountRules(owner, account) {
        const { random, setup } = this;
        const maybeLimit = (probability, key, value) =>
            random.chance(probability) && this.addChangeable({ kind: "limit", owner, account, key, value });
        for (const user of usersOf(setup, owner, account)) this.addUserRules(user);
        if (random.chance(0.15)) this.addPermissions(owner, { kind: "default", account });
        maybeLimit(0.08, "payload", SMALL_PAYLOAD);
        // The servers of a cluster tell each other their connections some time later.
        if (serversOf(setup, owner).length === 1) maybeLimit(0.1, "conn", random.between(1, 2));
        if (setup.remotes.length === 0) maybeLimit(0.1, "subs", random.between(2, 5));

        for (const type of ["stream", "service"]) {
            const imports = setup.rules.filter((r) => r.owner === owner && r.from === account && r.type === type);
            if (imports.length === 0 || random.chance(0.5)) continue;
            this.addChangeable({ kind: "private", owner, account, exportType: type });
            for (const rule of imports)
                rule.activation = random.pick(["account", "account", "key", "key", "expired", undefined]);
            if (random.chance(0.3))
                this.addChangeable({ kind: "revocation", owner, account, importer: random.pick(imports).account });
        }
    }

    // The first site is in operator mode, and half of the others.
    addOperators() {
        const { random, setup } = this;
        for (const site of new Set(setup.servers.map((s) => s.site))) {
            if (site !== setup.servers[0].site && random.chance(0.5)) continue;
            // Permissions of routes and max_payload also stop pushes. A remote needs its account at the start.
            const resolvers = ["memory"];
            if (!setup.rules.some((r) => r.owner === site && (r.kind === "permission" || r.key === "max_payload")))
                resolvers.push("full", setup.remotes.some((remote) => remote.site === site) ? "full" : "lookup");
            setup.rules.push({
                kind: "operator",
                owner: site,
                resolver: random.pick(resolvers),
                isStrict: random.chance(0.2),
                hasEmptyLists: random.chance(0.1),
            });
            for (const account of this.accounts) this.addAccountRules(site, account);
        }
    }

    // --- steps

    addStep(action, members) {
        this.setup.steps.push({ id: this.setup.steps.length + 1, action, ...members });
    }

    anyClient() {
        return this.random.pick(this.setup.clients).name;
    }

    addSubscription() {
        const { random } = this;
        const subject = random.chance(0.12) ? ">" : this.pattern();
        const queue = random.chance(0.2) ? `q${this.setup.steps.length}` : null;
        random.repeat(1, queue ? 3 : 1, () => this.addStep("subscribe", { client: this.anyClient(), subject, queue }));
    }

    addMessage(size = 0) {
        const { random } = this;
        this.addStep("publish", {
            client: this.anyClient(),
            subject: this.subject(),
            isRequest: random.chance(0.35),
            hasHeader: random.chance(0.1),
            size,
        });
    }

    addChange() {
        const { random, setup } = this;
        const change = random.pick(["subscriptions", "subscriptions", "client", "server"]);
        if (change === "client") {
            this.addStep("reconnect", { client: this.anyClient() });
        } else if (change === "server") {
            this.addStep("cut", { server: random.pick(setup.servers).name });
        } else {
            const subscriptions = setup.steps.filter((step) => step.action === "subscribe");
            random.repeat(2, 6, () => {
                const { client, id } = random.pick(subscriptions);
                this.addStep("unsubscribe", { client, sid: id });
            });
            random.repeat(0, 3, () => this.addSubscription());
        }
    }

    addSteps() {
        const { random, setup } = this;
        const addMessages = () => random.repeat(30, 50, () => this.addMessage());
        random.repeat(setup.clients.length, 3 * setup.clients.length, () => this.addSubscription());
        addMessages();
        if (this.hasReload) {
            this.addStep("reload");
            addMessages();
        }
        this.addChange();
        addMessages();
        if (setup.rules.some((rule) => /payload/.test(rule.key))) random.repeat(1, 3, () => this.addMessage(2000));
    }
}

function generate(seed, isOperator = false) {
    const generator = new Generator(seed, isOperator);
    generator.addSites();
    generator.addClients();
    generator.addRules();
    if (isOperator) generator.addOperators();
    generator.placeNatter();
    generator.addSteps();
    return generator.setup;
}

module.exports = { generate };
