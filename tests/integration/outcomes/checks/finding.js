"use strict";
// finding: what a check yields. <kind> names the broken guarantee, and stays the same while a case shrinks.

const finding = (kind, details, ...attempts) => ({
    kind,
    text: `${details}${attempts.length > 0 ? `: ${attempts.map(({ number }) => `m${number}`).join(", ")}` : ""}`,
    attempts,
});

module.exports = { finding };
