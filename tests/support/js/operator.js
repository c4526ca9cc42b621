"use strict";
// operator: keys, tokens, creds files and configurations for tests of operator mode. @nats-io/jwt makes the tokens.
//
//     const operator = await Operator.create();
//     const shop = await operator.account('shop', { limits: { conn: 5 } });
//     const alice = await shop.user('alice', { pub: { allow: ['a.>'] } });
//     fs.writeFileSync(file, operator.config());
//     await connect({ servers, authenticator: credsAuthenticator(Buffer.from(alice.creds)) });
//
// <claims> is the member "nats" of a token. Limits that it does not name are unlimited. <options> may have:
//
//     key              the key of the token's subject; the default is a new one
//     signer           another key than the issuer's own, such as a signing key
//     iat, exp, nbf    in seconds since 1970
//     scopedUser       true for a user of a scoped signing key, whose token must not have limits

const crypto = require("node:crypto");
const path = require("node:path");
const jwt = require("@nats-io/jwt");
const { Codec } = require(path.join(require.resolve("@nats-io/nkeys"), "../codec.js")); // it is not exported

const PREFIXES = { O: 0x70, A: 0x00, U: 0xa0, N: 0x68 };
const UNLIMITED = { subs: -1, data: -1, payload: -1, imports: -1, exports: -1, wildcards: true, conn: -1, leaf: -1 };

const base64 = (data) => Buffer.from(data).toString("base64url");

// An nkey pair that @nats-io/jwt accepts. It uses node:crypto, which is much faster than @nats-io/nkeys.
class Key {
    // <kind>: 'O', 'A', 'U' or 'N'. The same <label> gives the same key. Without one, the key is random.
    constructor(kind, label) {
        const seed = label === undefined ? crypto.randomBytes(32) : crypto.createHash("sha256").update(label).digest();
        this.secret = crypto.createPrivateKey({ format: "raw-private", asymmetricKeyType: "ed25519", key: seed });
        const raw = Buffer.from(this.secret.export({ format: "jwk" }).x, "base64url");
        this.public = Buffer.from(Codec.encode(PREFIXES[kind], raw)).toString();
        this.seed = Buffer.from(Codec.encodeSeed(PREFIXES[kind], seed)).toString();
    }

    getPublicKey() {
        return this.public;
    }
    getPrivateKey() {
        return this.secret;
    }
    getSeed() {
        return Buffer.from(this.seed);
    }
    sign(data) {
        return crypto.sign(null, Buffer.from(data), this.secret);
    }
}

// Signs any <payload>, also one that the library refuses to make.
function signToken(payload, signer) {
    const all = { iat: Math.floor(Date.now() / 1000), iss: signer.public, ...payload };
    all.jti = crypto.createHash("sha256").update(JSON.stringify(all)).digest("hex");
    const text = `${base64('{"typ":"JWT","alg":"ed25519-nkey"}')}.${base64(JSON.stringify(all))}`;
    return `${text}.${base64(signer.sign(text))}`;
}

// Does not check the signature.
const payloadOf = (token) => JSON.parse(Buffer.from(token.split(".")[1], "base64url"));

// The library always takes "iat" from the clock.
const issuedAt = (iat, token, signer) => (iat === undefined ? token : signToken({ ...payloadOf(token), iat }, signer));

class Account {
    constructor(operator, name, key) {
        Object.assign(this, { operator, name, key, public: key.public, claims: {} });
    }

    // Replaces the members that <claims> names, and returns the new token, which is also in this.jwt.
    async update(claims = {}, { signer = this.operator.key, iat, ...options } = {}) {
        this.claims = { ...this.claims, ...claims };
        const all = { ...this.claims, limits: { ...UNLIMITED, ...this.claims.limits } };
        this.jwt = issuedAt(iat, await jwt.encodeAccount(this.name, this.key, all, { signer, ...options }), signer);
        return this.jwt;
    }

    // <creds> is the text of a creds file. login(nonce) returns the members for CONNECT.
    async user(name, claims = {}, { key = new Key("U"), iat, ...options } = {}) {
        const token = issuedAt(
            iat,
            await jwt.encodeUser(name, key, this.key, { ...claims }, options),
            options.signer ?? this.key,
        );
        return {
            name,
            key,
            public: key.public,
            jwt: token,
            creds: Buffer.from(jwt.fmtCreds(token, key)).toString(),
            login: (nonce) => ({ jwt: token, sig: base64(key.sign(nonce)) }),
        };
    }

    // Returns the token with which the account <importer> may import <subject>. <kind>: 'stream' or 'service'.
    async activation(importer, kind, subject, { iat, ...options } = {}) {
        const token = await jwt.encodeActivation(subject, importer.key, this.key, kind, { subject }, options);
        return issuedAt(iat, token, options.signer ?? this.key);
    }
}

class Operator {
    // Also makes the system account, this.system, and a user of it, this.admin.
    static async create(claims = {}, { key = new Key("O"), systemKey = new Key("A"), signer } = {}) {
        const operator = Object.assign(new Operator(), { key, public: key.public, accounts: [] });
        operator.system = await operator.account("SYS", {}, { key: systemKey, signer });
        operator.admin = await operator.system.user("admin");
        operator.jwt = await jwt.encodeOperator("operator", key, { system_account: systemKey.public, ...claims });
        return operator;
    }

    // Makes an account and adds it to this.accounts.
    async account(name, claims = {}, { key = new Key("A"), ...options } = {}) {
        const account = new Account(this, name, key);
        await account.update(claims, options);
        this.accounts.push(account);
        return account;
    }

    // Returns the lines for a configuration file. Example of a <resolver>: '{ type: full, dir: "/tmp/a" }'.
    config({ resolver = "MEMORY", preload = this.accounts } = {}) {
        return (
            `operator: ${this.jwt}\nsystem_account: ${this.system.public}\nresolver: ${resolver}\n` +
            `resolver_preload {\n${preload.map((account) => `  ${account.public}: ${account.jwt}\n`).join("")}}\n`
        );
    }
}

// Returns an element of an account's "signing_keys". <template> has the claims of a user.
const scope = (key, template = {}) => ({ kind: "user_scope", key: key.public, role: "role", template });

module.exports = { Key, Operator, UNLIMITED, payloadOf, scope, signToken };
