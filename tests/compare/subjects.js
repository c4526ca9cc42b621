'use strict';
// subjects: how subjects with wildcards relate to each other.

// Tells whether some subject matches both patterns.
function overlap(one, other) {
    const [a, b] = [one.split('.'), other.split('.')];
    for (let i = 0; i < a.length && i < b.length; i++) {
        if (a[i] === '>' || b[i] === '>') return true;
        if (a[i] !== b[i] && a[i] !== '*' && b[i] !== '*') return false;
    }
    return a.length === b.length;
}

// Tells whether <wide> matches every subject that <narrow> matches.
function covers(wide, narrow) {
    const [a, b] = [wide.split('.'), narrow.split('.')];
    for (let i = 0; i < a.length && i < b.length; i++) {
        if (a[i] === '>') return true;
        if (b[i] === '>' || (a[i] !== b[i] && a[i] !== '*')) return false;
    }
    return a.length === b.length;
}

module.exports = { overlap, covers };
