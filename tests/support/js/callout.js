"use strict";
// callout: an auth callout service for tests.

const { connect } = require("@nats-io/transport-node");
const { payloadOf, signToken } = require("./operator.js");

// The members of an answer that admits the user of <request>. <outer> has "aud" without an operator.
const admit = (request, signer, outer, nats = {}) => ({
    jwt: signToken(
        { sub: request.user_nkey, ...outer, nats: { subs: -1, payload: -1, ...nats, type: "user", version: 2 } },
        signer,
    ),
});

// Answers with the members that decide(request) returns, signed by <signer>. <requests> has the claims of all requests.
// With the pair <xkey>, the service understands only encrypted requests, and encrypts its answers.
async function startService(options, signer, decide, xkey) {
    const nc = await connect({ reconnect: false, timeout: 45_000, ...options });
    const requests = [];
    nc.subscribe("$SYS.REQ.USER.AUTH", {
        queue: "auth",
        callback: (_, message) => {
            const serverKey = message.headers?.get("Nats-Server-Xkey");
            const claims = payloadOf(Buffer.from(xkey ? xkey.open(message.data, serverKey) : message.data).toString());
            const {
                user_nkey: sub,
                server_id: { id: aud },
            } = claims.nats;
            const { signer: other, ...members } = decide(claims.nats);
            requests.push(claims);
            const answer = signToken(
                { sub, aud, nats: { ...members, type: "authorization_response", version: 2 } },
                other ?? signer,
            );
            message.respond(xkey ? xkey.seal(Buffer.from(answer), serverKey) : answer);
        },
    });
    await nc.flush();
    return Object.assign(nc, { requests, last: () => requests.at(-1).nats });
}

module.exports = { admit, startService };
