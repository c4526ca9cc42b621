"use strict";
// tokens: turns the rules of the sites in operator mode into tokens. setup.js describes the rules.
//
// Each site has an operator of its own. An account has the same key at all sites, but not the same token.

const { connectLine } = require("../../support/harness");
const { named, operatorOf, rulesAt, usersOf } = require("./setup");

const ISSUED = { before: 1_700_000_000, after: 1_700_000_100 };
const REVOKED = ISSUED.after + 1;
const JETSTREAM = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };

// For the templates of generate.js.
const ACCOUNT_TAGS = ["first:c", "last:x", "last:y"];
const USER_TAGS = ["first:a", "first:b", "last:y"];

// The other setups need no npm packages.
const library = () => require("../../support/js/operator.js");

const keys = new Map();

function keyOf(kind, label) {
    if (!keys.has(kind + label)) keys.set(kind + label, new (library().Key)(kind, kind + label));
    return keys.get(kind + label);
}

// Returns the name that servers of <site> use for <account>.
const accountAt = (setup, site, account) => (operatorOf(setup, site) ? keyOf("A", account).public : account);

// The reverse.
const accountNamed = (name) => [...keys].find(([, key]) => key.public === name)?.[0].slice(1) ?? name;

function permissionsOf(rules, hasEmptyLists) {
    const lists = (action) => {
        const subjects = (effect) =>
            rules.filter((r) => r.action === action && r.effect === effect).map((r) => r.subject);
        const all = ["allow", "deny"].map((effect) => [effect, subjects(effect)]);
        return Object.fromEntries(all.filter(([, list]) => hasEmptyLists || list.length > 0));
    };
    return { pub: lists("publish"), sub: lists("subscribe") };
}

const limitsOf = (rules) => Object.fromEntries(rules.map(({ key, value }) => [key, value]));

// The tokens of one site at one time.
class Site {
    constructor(setup, name, time, isBearer) {
        Object.assign(this, { setup, name, iat: ISSUED[time], isBearer, allRules: rulesAt(setup, time) });
        ({ isStrict: this.isStrict, hasEmptyLists: this.hasEmptyLists } = operatorOf(setup, name));
        this.accounts = new Map();
        this.users = new Map();
    }

    rules(kind, owner = this.name) {
        return this.allRules.filter((rule) => rule.kind === kind && rule.owner === owner);
    }

    accountRules(kind, account) {
        return this.rules(kind).filter((rule) => rule.account === account);
    }

    // Returns 'account', 'key' or 'scope'. Each user has a signing key of its own.
    signerOf(user) {
        return this.rules("signer", user)[0]?.type ?? (this.isStrict ? "key" : "account");
    }

    rightsOf(user) {
        const mayRespond = this.rules("option", user).some(({ key }) => key === "allow_responses");
        return {
            ...permissionsOf(this.rules("permission", user), this.hasEmptyLists),
            ...limitsOf(this.rules("limit", user)),
            resp: mayRespond ? { max: 1, ttl: 120e9 } : undefined,
            bearer_token: this.isBearer,
        };
    }

    // A lockout revokes the user, or removes its signing key.
    userClaims(account) {
        const claims = { signing_keys: [keyOf("A", `activations of ${account}`).public], revocations: {} };
        for (const user of usersOf(this.setup, this.name, account)) {
            const [lockout] = this.rules("lockout", user);
            const [signer, key] = [this.signerOf(user), keyOf("A", `signer of ${user}`)];
            if (lockout?.isKeyRemoved && signer !== "account") continue;
            if (lockout) claims.revocations[keyOf("U", user).public] = REVOKED;
            if (signer === "key") claims.signing_keys.push(key.public);
            if (signer === "scope") claims.signing_keys.push(library().scope(key, this.rightsOf(user)));
        }
        return claims;
    }

    exportsOf(account) {
        const types = new Set(
            this.rules("import")
                .filter(({ from }) => from === account)
                .map(({ type }) => type),
        );
        const revoked = this.accountRules("revocation", account).map(({ importer }) => keyOf("A", importer).public);
        return [...types].map((type) => ({
            type,
            subject: ">",
            token_req: this.accountRules("private", account).some((rule) => rule.exportType === type),
            revocations: Object.fromEntries(revoked.map((key) => [key, REVOKED])),
        }));
    }

    async importOf({ account, from, type, subject, to, prefix, share, activation }) {
        const options = {
            iat: ISSUED.before,
            signer: activation === "key" ? keyOf("A", `activations of ${from}`) : undefined,
            exp: activation === "expired" ? ISSUED.after : undefined,
        };
        const importer = { key: keyOf("A", account) };
        const token = activation && (await this.accounts.get(from).activation(importer, type, subject, options));
        return { account: keyOf("A", from).public, type, subject, local_subject: to, to: prefix, share, token };
    }

    async addAccount(name, signer) {
        const claims = {
            ...this.userClaims(name),
            tags: ACCOUNT_TAGS,
            limits: { ...limitsOf(this.accountRules("limit", name)), ...(this.rules("jetstream")[0] && JETSTREAM) },
            default_permissions: permissionsOf(this.accountRules("default", name), this.hasEmptyLists),
            mappings: Object.fromEntries(
                this.accountRules("mapping", name).map((r) => [r.subject, [{ subject: r.to }]]),
            ),
            exports: this.exportsOf(name),
            imports: await Promise.all(this.accountRules("import", name).map((rule) => this.importOf(rule))),
        };
        const account = await this.operator.account(name, claims, { key: keyOf("A", name), iat: this.iat, signer });
        this.accounts.set(name, account);
        for (const user of usersOf(this.setup, this.name, name)) await this.addUser(account, user);
    }

    async addUser(account, name) {
        const type = this.signerOf(name);
        const claims = { tags: USER_TAGS, ...(type !== "scope" && this.rightsOf(name)) };
        const signer = type === "account" ? undefined : keyOf("A", `signer of ${name}`);
        const options = { key: keyOf("U", name), iat: this.iat, signer, scopedUser: type === "scope" };
        this.users.set(name, await account.user(name, claims, options));
    }

    // <earlier> is the site before the reload. A reload must not change the operator's token.
    async make(earlier) {
        const signer = this.isStrict ? keyOf("O", `signer of ${this.name}`) : undefined;
        const adminSigner = keyOf("A", "signer of admin");
        this.operator = await library().Operator.create(
            { signing_keys: signer && [signer.public], strict_signing_key_usage: this.isStrict },
            { key: keyOf("O", this.name), systemKey: keyOf("A", `system of ${this.name}`), signer },
        );
        this.operator.jwt = earlier?.operator.jwt ?? this.operator.jwt;
        await this.operator.system.update({ signing_keys: [adminSigner.public] }, { signer, iat: ISSUED.before });
        this.admin = await this.operator.system.user("admin", { bearer_token: true }, { signer: adminSigner });
        for (const name of this.setup.accounts) await this.addAccount(name, signer); // exporters come first
        return this;
    }
}

// Returns { before, after }: for each site in operator mode { operator, admin, accounts, users }. The last two are maps
// by name; operator.js describes their values. With <isBearer>, users need not sign the nonce.
async function makeTokens(setup, isBearer = false) {
    const tokens = { before: {}, after: {} };
    for (const { kind, owner } of setup.rules) {
        if (kind !== "operator") continue;
        tokens.before[owner] = await new Site(setup, owner, "before", isBearer).make();
        tokens.after[owner] = await new Site(setup, owner, "after", isBearer).make(tokens.before[owner]);
    }
    return tokens;
}

// Returns the user of a client, or undefined if it logs in with a password.
const userOf = (setup, tokens, client) => tokens[named(setup.servers, client.server).site]?.users.get(client.name);

// Returns [file name, text] for each remote whose hub is in operator mode.
const credsFiles = (setup, tokens) =>
    setup.remotes
        .filter(({ hub }) => tokens.before[hub])
        .map(({ name, hub }) => [`${name}.creds`, tokens.before[hub].users.get(name).creds]);

// Returns what an administrator sends to a full resolver: its login, and one request for each account.
function pushesOf({ admin, accounts }) {
    const push = ({ jwt }) => `PUB $SYS.REQ.CLAIMS.UPDATE _INBOX.push ${jwt.length}\r\n${jwt}\r\n`;
    return {
        login: `${connectLine({ jwt: admin.jwt })}SUB _INBOX.push 1\r\n`,
        requests: [...accounts.values()].map(push),
    };
}

module.exports = { accountAt, accountNamed, credsFiles, makeTokens, pushesOf, userOf };
