"use strict";
// Writes the other files of this directory. The output is the same on every run: seeds are hashes of labels, the clock
// is fixed, and Ed25519 uses no random numbers. The expected results are written by hand.
const { createRequire } = require("node:module");
const { createHash } = require("node:crypto");
const { writeFileSync } = require("node:fs");
const requirePackage = createRequire(`${__dirname}/../js/`);
const jwt = requirePackage("@nats-io/jwt");
const nkeys = requirePackage("@nats-io/nkeys");

const ISSUED = 1700000000; // 2023-11-14, "iat" of every token
const PAST = 1600000000,
    FUTURE = 4102444800; // 2020 and 2100
Date.now = () => ISSUED * 1000;

let APP; // the key of the account that most users belong to

// ---- keys
const PREFIX = { O: 0x70, A: 0x00, U: 0xa0, N: 0x68, X: 0xb8 };
function crc16(bytes) {
    let crc = 0;
    for (const b of bytes) {
        crc ^= b << 8;
        for (let i = 0; i < 8; i++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
        crc &= 0xffff;
    }
    return crc;
}
function base32(bytes) {
    let bits = 0,
        acc = 0,
        out = "";
    for (const b of bytes) {
        acc = ((acc << 8) | b) & 0xffff;
        bits += 8;
        while (bits >= 5) {
            bits -= 5;
            out += "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[(acc >> bits) & 31];
        }
    }
    return bits ? out + "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[(acc << (5 - bits)) & 31] : out;
}
const keys = {};
function key(kind, label) {
    const raw = createHash("sha256")
        .update("natter jwt vector " + label)
        .digest();
    const body = Buffer.concat([Buffer.from([0x90 | (PREFIX[kind] >> 5), (PREFIX[kind] & 31) << 3]), raw]);
    const crc = crc16(body);
    const seed = base32(Buffer.concat([body, Buffer.from([crc & 255, crc >> 8])]));
    const pair = nkeys.fromSeed(new TextEncoder().encode(seed));
    keys[label] = { seed, public: pair.getPublicKey() };
    return pair;
}
const pub = (k) => k.getPublicKey();

const O = key("O", "operator"),
    OS = key("O", "operator signing key"),
    O2 = key("O", "stranger operator");
const APPS = key("A", "APP signing key");
const ROLE = key("A", "APP scoped key"),
    STRANGER = key("A", "stranger account key");
const U = key("U", "user"),
    GONE = key("U", "revoked user"),
    SU = key("U", "system user");

// ---- tokens
const b64 = (x) => Buffer.from(x).toString("base64url");
// Hand-made token, for what the library refuses to make. v1 signs only the middle part.
function token(claim, signer, header = { typ: "JWT", alg: "ed25519-nkey" }, v1 = false) {
    const c = { jti: "HANDMADE", iat: ISSUED, iss: pub(signer), ...claim };
    const h = b64(JSON.stringify(header)),
        p = b64(JSON.stringify(c));
    return `${h}.${p}.${b64(signer.sign(Buffer.from(v1 ? p : `${h}.${p}`)))}`;
}
const none = { subs: -1, data: -1, payload: -1, imports: -1, exports: -1, wildcards: true, conn: -1, leaf: -1 };
const account = (name, k, body = {}, opts = {}) =>
    jwt.encodeAccount(name, k, { limits: none, ...body }, { signer: O, ...opts });
const user = (body = {}, opts = {}, name = "user", k = U, acc = APP) => jwt.encodeUser(name, k, acc, body, opts);

const role = {
    kind: "user_scope",
    key: pub(ROLE),
    role: "worker",
    description: "",
    template: {
        subs: 3,
        payload: 100,
        data: -1,
        pub: {
            allow: [
                "out.{{name()}}",
                "sub.{{subject()}}",
                "acc.{{account-name()}}.{{account-subject()}}",
                "at.{{account-tag(zone)}}",
            ],
        },
        sub: { allow: ["team.{{tag(team)}}.*", "none.{{tag(absent)}}", "_INBOX.>"], deny: ["team.*.secret"] },
    },
};

// Every account below is preloaded by operator.conf; the notes become comments there.
const preload = {};
async function given(name, note, body = {}, opts = {}) {
    const k = key("A", "account " + name);
    preload[pub(k)] = { note: `${name}: ${note}`, jwt: await account(name, k, body, opts) };
    return k;
}

async function main() {
    const SYS = await given("SYS", "system account");
    APP = await given("APP", "signing key, scoped signing key, tags, one revoked user", {
        signing_keys: [pub(APPS), role],
        tags: ["zone:eu", "zone:us"],
        revocations: { [pub(GONE)]: ISSUED },
    });
    const operator = await jwt.encodeOperator("op", O, { signing_keys: [pub(OS)], system_account: pub(SYS) });
    const VIAKEY = await given("VIAKEY", "signed by the operator's signing key", {}, { signer: OS });
    const ZERO = await given("ZERO", "no limits object, so every limit is 0", { limits: undefined });
    const NOBEARER = await given("NOBEARER", "forbids bearer tokens", { limits: { ...none, disallow_bearer: true } });
    const DEFAULTS = await given("DEFAULTS", "default permissions and a mapping", {
        default_permissions: { pub: { allow: ["ok.>", "new"] }, sub: { deny: ["no.>"] } },
        mappings: { old: [{ subject: "new" }] },
    });
    const ALLGONE = await given("ALLGONE", "everything issued up to iat is revoked", { revocations: { "*": ISSUED } });
    const EXPIRED = await given("EXPIRED", "expired in 2020", {}, { exp: PAST });
    const FOREIGN = await given("FOREIGN", "signed by an operator that is not trusted", {}, { signer: O2 });
    const SELF = await given("SELF", "signed by itself", {}, { signer: undefined });
    const WILD = await given("WILD", "exports a wildcard although wildcards is false", {
        limits: { ...none, exports: 5, wildcards: false },
        exports: [{ subject: "a.*", type: "stream" }],
    });
    const V1 = key("A", "account V1");
    preload[pub(V1)] = {
        note: "V1: version 1 token",
        jwt: token(
            { sub: pub(V1), name: "V1", type: "account", nats: { limits: none } },
            O,
            { typ: "jwt", alg: "ed25519" },
            true,
        ),
    };
    const EXP = await given(
        "EXP",
        "private stream p.>, private service q, stream acct.* for the account named in token 2",
        {
            exports: [
                { subject: "p.>", type: "stream", token_req: true },
                { subject: "q", type: "service", token_req: true },
                { subject: "acct.*", type: "stream", account_token_position: 2 },
            ],
        },
    );
    const impKey = key("A", "account IMP");
    const activation = (kind, subject) => jwt.encodeActivation("act", impKey, EXP, kind, { subject });
    const imports = (tokens) => [
        { account: pub(EXP), subject: "p.>", type: "stream", local_subject: "mine.>", token: tokens?.[0] },
        { account: pub(EXP), subject: "q", type: "service", local_subject: "ask", token: tokens?.[1] },
        { account: pub(EXP), subject: `acct.${pub(impKey)}`, type: "stream" },
    ];
    const IMP = await given("IMP", "imports all three, with activation tokens", {
        imports: imports([await activation("stream", "p.>"), await activation("service", "q")]),
    });
    const NOTOKEN = await given("NOTOKEN", "the same imports without tokens: inactive, but the account works", {
        imports: imports(),
    });

    // ---- logins
    // expect: "ok" or the text of -ERR. may/maynot: "pub x" and "sub x" tried after the login.
    const AV = "Authorization Violation";
    const logins = [];
    const login = async (name, token, expect = "ok", more = {}) =>
        logins.push({ name, expect, seed: keys["user"].seed, jwt: await token, ...more });
    const good = await user();
    await login("plain user", good);
    await login("nonce signature in padded standard base64", good, "ok", { sig: "std" });
    await login("signature of another key", good, AV, { seed: keys["revoked user"].seed });
    await login("signature missing", good, AV, { sig: "none" });
    await login("bearer token needs no signature", user({ bearer_token: true }), "ok", { sig: "none" });
    await login("bearer token with a wrong signature", user({ bearer_token: true }), "ok", {
        seed: keys["revoked user"].seed,
    });
    await login(
        "bearer token in an account that forbids them",
        user({ bearer_token: true }, {}, "user", U, NOBEARER),
        AV,
    );
    await login("signed by the account's signing key", user({}, { signer: APPS }));
    await login("signed by a key the account does not list", user({}, { signer: STRANGER }), AV);
    await login(
        "signing key used without issuer_account",
        token({ sub: pub(U), name: "user", nats: { subs: -1, data: -1, payload: -1, type: "user", version: 2 } }, APPS),
        AV,
    );
    await login("expired user", user({}, { exp: PAST }), AV);
    await login("not yet valid", user({}, { nbf: FUTURE }), AV);
    await login("far expiry", user({}, { exp: FUTURE }));
    await login("revoked user", user({}, {}, "gone", GONE), AV, { seed: keys["revoked user"].seed });
    await login("all users revoked", user({}, {}, "user", U, ALLGONE), AV);
    await login("account signed by an operator signing key", user({}, {}, "user", U, VIAKEY));
    await login("account expired", user({}, {}, "user", U, EXPIRED), AV);
    await login("account of another operator", user({}, {}, "user", U, FOREIGN), AV);
    await login("account signed by itself", user({}, {}, "user", U, SELF), AV);
    await login("account that breaks its own limits", user({}, {}, "user", U, WILD), AV);
    await login("unknown account", user({}, {}, "user", U, STRANGER), AV);
    await login(
        "account without limits object",
        user({}, {}, "user", U, ZERO),
        "maximum account active connections exceeded",
    );
    await login("version 1 account", user({}, {}, "user", U, V1));
    await login(
        "version 1 user",
        token({ sub: pub(U), name: "user", type: "user", nats: {} }, APP, { typ: "jwt", alg: "ed25519" }, true),
    );
    await login(
        "version 3",
        token({ sub: pub(U), nats: { subs: -1, payload: -1, data: -1, type: "user", version: 3 } }, APP),
        AV,
    );
    await login(
        "version 2 signed as version 1",
        token(
            { sub: pub(U), nats: { subs: -1, payload: -1, data: -1, type: "user", version: 2 } },
            APP,
            undefined,
            true,
        ),
        AV,
    );
    await login(
        "header typ jwt in lower case, alg in upper case",
        token({ sub: pub(U), nats: { subs: -1, payload: -1, data: -1, type: "user", version: 2 } }, APP, {
            typ: "jwt",
            alg: "ED25519-NKEY",
        }),
    );
    await login(
        "algorithm none",
        token({ sub: pub(U), nats: { subs: -1, payload: -1, data: -1, type: "user", version: 2 } }, APP, {
            typ: "JWT",
            alg: "none",
        }),
        AV,
    );
    await login(
        "user signed by an operator",
        token({ sub: pub(U), nats: { subs: -1, payload: -1, data: -1, type: "user", version: 2 } }, O),
        AV,
    );
    await login(
        "user signed by a user key",
        token({ sub: pub(U), nats: { subs: -1, payload: -1, data: -1, type: "user", version: 2 } }, U),
        AV,
    );
    await login(
        "one letter of the payload changed",
        good.replace(/\.(.{40})./, (m, a) => `.${a}${m.at(-1) === "A" ? "B" : "A"}`),
        AV,
    );
    await login("padded base64 in the token", good + "==", AV);
    await login("line end after the token", good + "\r\n");
    await login(
        "line end inside the token (the signature covers the text as sent)",
        good.replace(/(.{64})/, "$1\n"),
        AV,
    );
    await login("two parts", good.split(".").slice(0, 2).join("."), AV);
    await login("account token sent as user token", preload[pub(APP)].jwt, AV, { seed: keys["account APP"].seed });
    await login("empty token", "", AV);
    await login("allowed connection type", user({ allowed_connection_types: ["standard"] }));
    await login("other connection type only", user({ allowed_connection_types: ["WEBSOCKET"] }), AV);
    await login("unknown connection type only", user({ allowed_connection_types: ["PIGEON"] }), AV);
    await login("unknown and allowed connection type", user({ allowed_connection_types: ["PIGEON", "STANDARD"] }));
    await login("source network matches", user({ src: ["10.0.0.0/8", "127.0.0.0/8"] }));
    await login("source network as text", user({ src: "10.0.0.0/8,127.0.0.0/8" }));
    await login("other source network", user({ src: ["10.0.0.0/8"] }), AV);
    await login("source network not a CIDR", user({ src: ["127.0.0.1"] }), AV);
    await login(
        "times that cover the day",
        user({
            times: [
                { start: "12:00:00", end: "11:00:00" },
                { start: "10:00:00", end: "13:00:00" },
            ],
        }),
    );
    await login("empty time range", user({ times: [{ start: "00:00:00", end: "00:00:00" }] }), AV);
    await login("permissions", user({ pub: { allow: ["a.*"], deny: ["a.no"] }, sub: { allow: ["b", "w q"] } }), "ok", {
        may: ["pub a.x", "sub b", "sub w q"],
        maynot: ["pub a.no", "pub c", "sub c", "sub w", "sub w r"],
    });
    await login("answers only", user({ resp: { max: 1, ttl: 60000000000 } }), "ok", {
        may: ["sub any"],
        maynot: ["pub any"],
    });
    await login("answers only, with zeros", user({ resp: { max: 0, ttl: 0 } }), "ok", { maynot: ["pub any"] });
    await login("invalid subject in permissions", user({ pub: { allow: ["a..b"] } }), AV);
    await login("queue in publish permissions", user({ pub: { allow: ["a q"] } }), AV);
    await login("default permissions of the account", user({}, {}, "user", U, DEFAULTS), "ok", {
        may: ["pub ok.x", "pub old", "sub any"],
        maynot: ["pub any", "sub no.x"],
    });
    await login(
        "own permissions replace the default ones",
        user({ sub: { deny: ["x"] } }, {}, "user", U, DEFAULTS),
        "ok",
        { may: ["pub any", "sub no.x"], maynot: ["sub x"] },
    );
    const scoped = { signer: ROLE, scopedUser: true };
    await login("scoped user, templates", user({ tags: ["team:red", "team:blue"] }, scoped, "bob"), "ok", {
        may: [
            "pub out.bob",
            `pub sub.${pub(U)}`,
            `pub acc.APP.${pub(APP)}`,
            "pub at.eu",
            "pub at.us",
            "sub team.red.x",
            "sub team.blue.x",
            "sub _INBOX.a",
        ],
        maynot: ["pub out.eve", "pub at.asia", "sub team.green.x", "sub team.red.secret", "sub none.x"],
    });
    await login(
        "scoped user with a permission of its own",
        user({ pub: { allow: ["x"] }, tags: ["team:red"] }, scoped, "bob"),
        AV,
    );
    await login("scoped user with subs -1 of its own", user({ subs: -1, tags: ["team:red"] }, scoped, "bob"), AV);
    await login("scoped user named *", user({ tags: ["team:red"] }, scoped, "*"), "ok", {
        may: ["pub at.eu"],
        maynot: ["pub out.anybody", "pub other"], // nats-server allows the first
    });
    await login("scoped user whose name is not a token", user({ tags: ["team:red"] }, scoped, "a..b"), "ok", {
        maynot: ["pub out.a"],
        may: ["pub at.eu"],
    });

    // ---- flows between accounts: a message published by one user, and the subject under which the other gets it
    const who = async (acc) => ({ seed: keys["user"].seed, jwt: await user({}, {}, "user", U, acc) });
    const flows = [];
    const flow = async (name, from, publish, to, subscribe, arrives) =>
        flows.push({ name, from: await who(from), publish, to: await who(to), subscribe, arrives });
    await flow("private stream with activation token", EXP, "p.x", IMP, "mine.>", "mine.x");
    await flow("private stream without token", EXP, "p.x", NOTOKEN, "mine.>", null);
    await flow("private service with activation token", IMP, "ask", EXP, "q", "q");
    await flow("private service without token", NOTOKEN, "ask", EXP, "q", null);
    await flow("account token position, own account", EXP, `acct.${pub(IMP)}`, IMP, "acct.*", `acct.${pub(IMP)}`);
    await flow("account token position, foreign account", EXP, `acct.${pub(IMP)}`, NOTOKEN, "acct.*", null);

    // ---- pushes to $SYS.REQ.CLAIMS.UPDATE of a full resolver
    // code: what the answer may say. nats-server stores untrusted accounts (200) and never uses them;
    // refusing is better.
    const NEW = key("A", "account NEW");
    const overlap = [
        { subject: "a.>", type: "service" },
        { subject: "a.b", type: "service" },
    ];
    const pushes = [
        ["new account", 200, await account("NEW", NEW)],
        ["the same again", 200, await account("NEW", NEW)],
        ["signed by the operator's signing key", 200, await account("NEW", NEW, {}, { signer: OS })],
        ["expired", 200, await account("NEW", NEW, {}, { exp: PAST })],
        ["signed by itself", [200, 500], await account("NEW", NEW, {}, { signer: undefined })],
        ["signed by a stranger operator", [200, 500], await account("NEW", NEW, {}, { signer: O2 })],
        ["overlapping exports", 500, await account("NEW", NEW, { exports: overlap })],
        [
            "more imports than allowed",
            500,
            await account("NEW", NEW, {
                limits: { ...none, imports: 0 },
                imports: [{ account: pub(EXP), subject: "x", type: "stream" }],
            }),
        ],
        ["user token", 500, good],
        ["not a token", 500, "hello"],
    ].map(([name, code, jwt]) => ({ name, code, jwt }));

    // ---- xkey: "xkv1" + 24 bytes nonce + crypto_box
    const XS = key("X", "server xkey"),
        XA = key("X", "service xkey");
    const nonce = Uint8Array.from({ length: 24 }, (_, i) => i);
    const sealed = XS.seal(new TextEncoder().encode("hello natter"), pub(XA), nonce);
    const xkey = {
        from: keys["server xkey"],
        to: keys["service xkey"],
        plain: "hello natter",
        nonce_hex: Buffer.from(nonce).toString("hex"),
        sealed_hex: Buffer.from(sealed).toString("hex"),
    };

    // ---- files
    const write = (f, text) => writeFileSync(`${__dirname}/${f}`, text);
    const json = (x) => JSON.stringify(x, null, 1) + "\n";
    write("keys.json", json(keys));
    write("logins.json", json(logins));
    write("flows.json", json(flows));
    write(
        "pushes.json",
        json({ system_user: { seed: keys["system user"].seed, jwt: await user({}, {}, "sys", SU, SYS) }, pushes }),
    );
    write("xkey.json", json(xkey));
    write(
        "operator.conf",
        `# Operator mode with every account of the vectors. Written by make-vectors.js.
operator: ${operator}
resolver: MEMORY
resolver_preload: {
${Object.entries(preload)
    .map(([k, v]) => `  # ${v.note}\n  ${k}: ${v.jwt}`)
    .join("\n")}
}
`,
    );
    console.log(
        `${logins.length} logins, ${flows.length} flows, ${pushes.length} pushes, ${Object.keys(preload).length} accounts`,
    );
}

main();
