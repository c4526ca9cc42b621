"use strict";
// compare: runs a setup with nats-servers only, and with natter in its places, and finds the differences.

const { runExperiment } = require("./experiment");
const { withoutKnownCauses, knownAmong } = require("./known");

// natter runs once. After a difference, the reference runs so many more times: see README.md.
const REFERENCE_REPEATS = 12;

const withoutNatter = (setup) => ({
    ...setup,
    servers: setup.servers.map((server) => ({ ...server, isNatter: false })),
});
const failureOf = (observations) => observations.find(({ kind }) => kind === "failure");
const valuesOf = (observations, key) => observations.find((observation) => observation.key === key)?.values ?? [];
const areEqual = (values, others) => values.join("\n") === others.join("\n");

// Returns the observations that differ, with <expected> and <actual> values. In the round of the first failure only
// failures count, since the rest depends on timing. Later rounds do not count.
function differencesOf(reference, natter) {
    const end = Math.min(failureOf(reference)?.round ?? Infinity, failureOf(natter)?.round ?? Infinity);
    const all = new Map([...reference, ...natter].map((observation) => [observation.key, observation]));
    return [...all.values()]
        .filter(({ round, kind }) => round < end || (round === end && kind === "failure"))
        .map(({ values, ...rest }) => ({
            ...rest,
            expected: valuesOf(reference, rest.key),
            actual: valuesOf(natter, rest.key),
        }))
        .filter(({ expected, actual }) => !areEqual(expected, actual))
        .sort((a, b) => a.round - b.round || a.key.localeCompare(b.key));
}

// Returns { setup, faults, known, unstable, compared, failure }: the setup as it ran, three lists of differences, the
// number of observations of the reference, and the failure that ended the reference early, if any.
async function compare(wholeSetup, programs, repeats = REFERENCE_REPEATS) {
    const setup = withoutKnownCauses(wholeSetup);
    const reference = await runExperiment(withoutNatter(setup), programs);
    const differences = differencesOf(reference, await runExperiment(setup, programs));
    const known = knownAmong(differences, setup);
    let faults = differences.filter((difference) => !known.includes(difference));

    const unstable = [];
    for (let i = 0; i < repeats && faults.length > 0; i++) {
        const varying = differencesOf(reference, await runExperiment(withoutNatter(setup), programs));
        // A failure hides all other observations of its round.
        const varies = (fault) =>
            varying.some(({ key, kind, round }) => key === fault.key || (kind === "failure" && round === fault.round));
        unstable.push(...faults.filter(varies));
        faults = faults.filter((fault) => !unstable.includes(fault));
    }
    return { setup, faults, known, unstable, compared: reference.length, failure: failureOf(reference) };
}

module.exports = { compare, withoutNatter };
