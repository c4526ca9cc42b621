// An auth callout service: it authenticates each client. README.md explains how to run it.
import { connect } from "@nats-io/transport-node";
import { decode, encodeAuthorizationResponse, encodeUser } from "@nats-io/jwt";
import { fromCurveSeed, fromSeed } from "@nats-io/nkeys";

const { NATS_URL = "127.0.0.1:4222", AUTH_PASSWORD, ISSUER_SEED, XKEY_SEED } = process.env;
const issuer = fromSeed(Buffer.from(ISSUER_SEED));
const xkey = XKEY_SEED && fromCurveSeed(Buffer.from(XKEY_SEED));

// Query your database or identity provider here.
const users = new Map([
    ["alice", { pass: "wonderland", account: "APP", permissions: {} }],
    ["bob", { pass: "builder", account: "APP", permissions: { pub: { allow: ["bob.>"] } } }],
]);

async function decide({ user_nkey, connect_opts: { user, pass } }) {
    const entry = users.get(user);
    if (!entry || entry.pass !== pass) return { error: "wrong user or password" };
    const exp = Math.floor(Date.now() / 1000) + 3600; // the client then authenticates again
    return { jwt: await encodeUser(user, user_nkey, issuer, { ...entry.permissions }, { aud: entry.account, exp }) };
}

async function reply(message) {
    const serverKey = message.headers?.get("Nats-Server-Xkey");
    const plain = serverKey ? xkey && xkey.open(message.data, serverKey) : message.data;
    if (!plain) throw new Error("the request is encrypted; set XKEY_SEED to the seed of the option xkey");
    const request = decode(Buffer.from(plain).toString()).nats;
    const verdict = await decide(request);
    const response = Buffer.from(
        await encodeAuthorizationResponse(request.user_nkey, request.server_id.id, issuer, verdict),
    );
    message.respond(serverKey ? xkey.seal(response, serverKey) : response);
}

const nc = await connect({ servers: NATS_URL, user: "auth", pass: AUTH_PASSWORD, maxReconnectAttempts: -1 });
const requests = nc.subscribe("$SYS.REQ.USER.AUTH", { queue: "auth" }); // several instances share the work
await nc.flush();
console.log("ready");

// Signing is slow in JavaScript, so send each reply before starting on the next request.
for await (const message of requests) {
    await reply(message)
        .then(() => nc.flush())
        .catch((error) => console.error(`cannot reply: ${error.message}`));
}
