"use strict";
// checks: all checks, by the time at which they apply. A check is a generator function that takes the record, and
// yields findings.

const MODULES = [
    "verdicts",
    "subscribers",
    "histories",
    "jobs",
    "stores",
    "traces",
    "losses",
    "answers",
    "tenants",
].map((name) => require(`./${name}.js`));

const collect = (name) => MODULES.flatMap((module) => module[name] ?? []);

module.exports = {
    // These find missing messages. After a round, the experiment waits until these find nothing.
    ofArrivals: collect("ofArrivals"),
    // These check the stores and counters. The experiment reads them again until the checks find nothing.
    ofState: collect("ofState"),
    // These find violations that no wait can repair.
    invariants: collect("invariants"),
};
