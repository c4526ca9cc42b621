"use strict";
// forged_users: user tokens that no port may accept.

const { Key, payloadOf, scope, signToken } = require("./operator.js");

const base64 = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");

// Adds accounts to <operator>. Returns a <good> token, and the <bad> ones by name. They are bearer tokens, unless they
// are bad because they are not.
async function forgeUsers(operator) {
    const now = Math.floor(Date.now() / 1000);
    const [revoked, own, signer, scoped] = [new Key("U"), new Key("A"), new Key("A"), new Key("A")];
    const account = await operator.account("shop", {
        revocations: { [revoked.public]: now + 3600 },
        signing_keys: [signer.public, scope(scoped)],
    });
    const neighbour = await operator.account("neighbour");
    const bearer = async (of, options) => (await of.user("u", { bearer_token: true }, options)).jwt;
    const ofAccount = async (claims, options) => bearer(await operator.account("other", claims, options));
    const good = await bearer(account);
    const [header, body, signature] = good.split(".");
    const claims = payloadOf(good);
    const signed = (key, nats, outer) =>
        signToken({ ...claims, iss: key.public, ...outer, nats: { ...claims.nats, ...nats } }, key);
    const version1 = (key, outer) => {
        const text = base64({ ...claims, type: "user", nats: { bearer_token: true }, ...outer });
        return `${base64({ typ: "JWT", alg: "ed25519" })}.${text}.${key.sign(text).toString("base64url")}`;
    };
    const inShop = { issuer_account: account.public };
    const bad = {
        expired: await bearer(account, { exp: now - 5 }),
        "not yet valid": await bearer(account, { nbf: now + 3600 }),
        revoked: await bearer(account, { key: revoked }),
        "revoked, version 1": version1(account.key, { sub: revoked.public }),
        "without a signature of the nonce": (await account.user("u")).jwt,
        "of an expired account": await ofAccount({}, { exp: now - 5 }),
        "of an account without bearer tokens": await ofAccount({ limits: { disallow_bearer: true } }),
        "of a foreign operator": await ofAccount({}, { signer: new Key("O") }),
        "of a self-signed account": await ofAccount({}, { key: own, signer: own }),
        "of an unknown account": signed(new Key("A")),
        altered: `${header}.${base64({ ...claims, name: "root" })}.${signature}`,
        "altered into version 1": `${header}.${base64({ ...claims, type: "user" })}.${signature}`,
        "without a signature": `${header}.${body}.`,
        'with the algorithm "none"': `${base64({ typ: "JWT", alg: "none" })}.${body}.`,
        "with a false issuer": signed(own, {}, { iss: account.public }),
        "with a false issuer, version 1": version1(own),
        "self-signed": signed(own, inShop),
        "self-signed, version 1": version1(own, { iss: own.public, ...inShop }),
        "signed by the user": signed(revoked, inShop, { sub: revoked.public }),
        "signed by the operator": signed(operator.key, inShop),
        "signed by a neighbour": signed(neighbour.key, inShop),
        "of a signing key, for a neighbour": signed(signer, { issuer_account: neighbour.public }),
        "of a signing key, for the system account": signed(signer, { issuer_account: operator.system.public }),
        "of a scoped key, with rights of its own": signed(scoped, inShop),
        "of version 3": signed(account.key, { version: 3 }),
        "of an account": account.jwt,
        "of a callout answer": signed(account.key, { type: "authorization_response" }),
    };
    return { good, bad };
}

// Returns the names of the tokens that logIn(token) does not answer with <refusal>, each with its answer.
async function findAccepted(bad, logIn, refusal) {
    const answers = await Promise.all(Object.entries(bad).map(async ([name, token]) => [name, await logIn(token)]));
    return answers.filter(([, answer]) => answer !== refusal);
}

module.exports = { findAccepted, forgeUsers };
