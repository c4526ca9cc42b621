"use strict";
// subjects: how subjects with wildcards relate to each other.

// Tells whether some subject matches both patterns.
function overlap(one, other) {
    const [a, b] = [one.split("."), other.split(".")];
    for (let i = 0; i < a.length && i < b.length; i++) {
        if (a[i] === ">" || b[i] === ">") return true;
        if (a[i] !== b[i] && a[i] !== "*" && b[i] !== "*") return false;
    }
    return a.length === b.length;
}

// Tells whether <wide> matches every subject that <narrow> matches.
function covers(wide, narrow) {
    const [a, b] = [wide.split("."), narrow.split(".")];
    for (let i = 0; i < a.length && i < b.length; i++) {
        if (a[i] === ">") return true;
        if (b[i] === ">" || (a[i] !== b[i] && a[i] !== "*")) return false;
    }
    return a.length === b.length;
}

// Returns <subject>, which matches <from>, renamed to <to>. There "$2" or the second "*" stands for the second "*".
function rename(subject, from, to) {
    const [tokens, pattern] = [subject.split("."), from.split(".")];
    const wildcards = tokens.filter((_, i) => pattern[i] === "*");
    let next = 0;
    return to
        .replace(/\$(\d)|\*/g, (_, n) => wildcards[n ? n - 1 : next++])
        .replace(">", () => tokens.slice(pattern.length - 1).join("."));
}

module.exports = { overlap, covers, rename };
