"use strict";
// revocations: each attempt of the setup tries to revoke a victim of its own. A login then shows whether it has.

const { logIn } = require("../../support/harness");
const mqtt = require("../../support/js/mqtt.js");
const { tokenOf } = require("../../support/js/tokens.js");
const { mayRevoke } = require("./model.js");

// The mappings and imports of generate.js lead from these prefixes to $SYS.REVOKE.
const PREFIXES = { direct: "$SYS.REVOKE", mapping: "gone", "service import": "kick.REVOKE", "stream import": "ban" };

async function leaveWithWill(node, { user }, name) {
    const device = await mqtt.open(node.mqttPort);
    const password = user.isEndUser ? tokenOf(user.name) : "x";
    const will = { topic: `$SYS/REVOKE/${name}`, payload: name };
    const { code } = await device.login({ level: 5, id: name, user: user.name, password, will });
    if (code === 0) await device.disconnect(4); // "with will message"
    await device.closed();
}

async function attempt(experiment, revocation) {
    const { client, path, name } = revocation;
    const message = { id: name, payload: name, client, type: "publish", subject: `${PREFIXES[path]}.${name}` };
    revocation.epochs = experiment.epochs;
    if (path === "will") {
        revocation.client = { ...client, protocol: "mqtt" };
        await leaveWithWill(experiment.nodes[client.node], client, name);
    } else {
        // A backend answers every request.
        experiment.send(
            path === "reply" ? { ...message, subject: `news.a.${name}`, reply: `$SYS.REVOKE.${name}` } : message,
        );
    }
}

// Sets <revokedIn> of each attempt to the accounts in which its victim can no longer log in.
async function tryRevocations(experiment) {
    const { accounts, revocations } = experiment.setup;
    const iat = Math.floor(Date.now() / 1000);
    const readers = [...experiment.connections.values()].filter(({ driver }) => !driver.isClosed);
    for (const { driver } of readers) for (const pattern of ["$SYS.REVOKE.*", "seen.*"]) driver.subscribe({ pattern });
    await experiment.sync();
    for (const revocation of revocations) await attempt(experiment, revocation);
    await experiment.expireJobs("revocations"); // the backends have answered, and the routes have passed it all on
    for (const revocation of revocations) {
        const isRevoked = async ({ name: victim }) => {
            const token = tokenOf(revocation.name, { victim, iat, exp: iat + 3600 });
            const socket = await logIn(experiment.nodes[revocation.client.node].port, { auth_token: token });
            socket.destroy();
            return socket.isIn ? [] : [victim];
        };
        revocation.revokedIn = (await Promise.all(accounts.map(isRevoked))).flat();
    }
}

// Returns a text for each forbidden revocation, and for each one that somebody has read.
function checkRevocations({ setup, deliveries }) {
    const describe = ({ client, path, name }) =>
        `${client.name} in ${client.user.account} has revoked ${name} (${path})`;
    const effective = setup.revocations.filter(({ revokedIn }) => revokedIn.length > 0);
    return effective.flatMap((revocation) => [
        ...revocation.revokedIn
            .filter((account) => !mayRevoke(revocation, account))
            .map((account) => `${describe(revocation)} in ${account}`),
        ...deliveries
            .filter(({ payload }) => payload === revocation.name)
            .map(({ client }) => `${describe(revocation)}, and ${client.name} has read that`),
    ]);
}

module.exports = { checkRevocations, tryRevocations };
