"use strict";
// checks: all checks, by the time at which they apply. A check is a generator function that takes the record, and
// yields findings.

const MODULES = ["verdicts", "subscribers", "histories", "jobs", "stores", "traces", "losses"].map((name) =>
    require(`./${name}.js`),
);

const collect = (name) => MODULES.flatMap((module) => module[name] ?? []);

module.exports = {
    // What must arrive. After a round, the experiment waits until these find nothing.
    ofArrivals: collect("ofArrivals"),
    // What the stores and counters must come to. The experiment reads them again until these find nothing.
    ofState: collect("ofState"),
    // What must never happen, however long one waits.
    invariants: collect("invariants"),
};
