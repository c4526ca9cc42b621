"use strict";
// shrink: makes a setup smaller while it still shows a fault.

const { compare } = require("./compare");
const { pruned } = require("./setup");

// The changes that make a single part simpler.
const SIMPLER = {
    servers: [{ isNatter: false }, { shards: 1 }],
    clients: [{ hasEcho: true }],
    rules: [{ when: undefined }],
    steps: [{ isRequest: false }, { hasHeader: false }, { queue: null }],
};

// Returns a setup from which no single part can be removed. <hasFault> is asynchronous.
async function shrink(start, hasFault) {
    let setup = start;
    const attempt = async (list, parts) => {
        const candidate = pruned({ ...setup, [list]: parts });
        if (!candidate.servers.some((server) => server.isNatter) || !(await hasFault(candidate))) return false;
        setup = candidate;
        return true;
    };

    const removeFrom = async (list) => {
        for (let size = setup[list].length; size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
            for (let end = setup[list].length; end > 0; end = Math.min(end - size, setup[list].length))
                await attempt(
                    list,
                    setup[list].filter((_, i) => i < end - size || i >= end),
                );
        }
    };

    const simplify = async (list, change) => {
        const [[key, value]] = Object.entries(change);
        for (let i = 0; i < setup[list].length; i++) {
            if (key in setup[list][i] && setup[list][i][key] !== value)
                await attempt(
                    list,
                    setup[list].map((part, j) => (j === i ? { ...part, ...change } : part)),
                );
        }
    };

    for (let before; before !== setup;) {
        before = setup;
        for (const list of ["servers", "clients", "steps", "rules", "remotes"]) await removeFrom(list);
        for (const [list, changes] of Object.entries(SIMPLER))
            for (const change of changes) await simplify(list, change);
    }
    return setup;
}

// Takes a result of compare() that has faults, and returns the result of a small setup with the same kind of fault.
async function shrinkFault(result, programs) {
    const signOf = ({ kind, queue, expected, actual }) =>
        `${kind} ${!queue} ${Math.sign(expected.length - actual.length)}`;
    const sign = signOf(result.faults[0]);
    let smallest = result;
    const showsFault = async (setup) => {
        const candidate = await compare(setup, programs, result.faults[0].queue ? 4 : 0);
        const hasFault = candidate.faults.some((fault) => signOf(fault) === sign);
        if (hasFault) smallest = candidate;
        return hasFault;
    };

    // Most faults need neither later steps nor other messages.
    const { step } = result.faults[0];
    const isNeeded = ({ id, action }) => id === step || (id < step && action !== "publish");
    if (step) await showsFault({ ...result.setup, steps: result.setup.steps.filter(isNeeded) });
    await shrink(smallest.setup, showsFault);
    return smallest;
}

module.exports = { shrinkFault };
