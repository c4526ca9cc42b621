"use strict";
// answers: each reader of a streamed answer sees it grow without a gap, and finally has all of it, despite any fault.

const { finding } = require("./finding.js");

const flatten = (parts) => parts.map((part) => (typeof part === "string" ? part : JSON.stringify(part))).join("");

function* answersEnd({ answers, rounds }) {
    for (const { subject, parts, isStopped, error, views } of answers.filter(({ round }) => round === rounds.at(-1))) {
        if (error) yield finding("an answer has failed", `${subject}: ${error.message}`);
        for (const [i, last] of error ? [] : views.map((view) => view.at(-1)).entries()) {
            if (last?.state !== (isStopped ? "stopped" : "done") || flatten(last.parts) !== flatten(parts))
                yield finding("a reader lacks the end of an answer", `reader ${i} of ${subject} is ${last?.state}`);
        }
    }
}

function* answersGrow({ answers }) {
    for (const { subject, parts, views } of answers) {
        for (const [i, view] of views.entries()) {
            const seen = [...view.map((report) => flatten(report.parts)), flatten(parts)];
            if (!seen.every((text, at) => text.startsWith(seen[at - 1] ?? "")))
                yield finding("a reader saw a wrong answer", `reader ${i} of ${subject}`);
        }
    }
}

module.exports = { ofArrivals: [answersEnd], invariants: [answersGrow] };
