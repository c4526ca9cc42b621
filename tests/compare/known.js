'use strict';
// known: the one list of deliberate differences from nats-server.
//
// Each entry quotes its <line> in docs/reference/differences.md, and has one of these functions:
//
//   omits(part, setup)           tells whether a rule or a step causes the difference. Both runs then leave it out.
//   explains(difference, setup)  tells whether an observation differs for this reason. See compare.js.
//
// Keep entries narrow: everything that they match is not compared.

const fs = require('node:fs');
const path = require('node:path');
const { isBelow, named, pruned, renamingOf, serverOfClient, serversOf, subjectsOf } = require('./setup');
const { covers, overlap } = require('./subjects');

const PAGE = path.join(__dirname, '../../docs/reference/differences.md');

// --- questions about a set-up

const rulesOf = (setup, kind, owner) => setup.rules.filter((rule) => rule.kind === kind && (!owner || rule.owner === owner));
const hasOption = (setup, key, owner) => rulesOf(setup, 'option', owner).some((rule) => rule.key === key);
const stepOf = (setup, difference) => setup.steps.find(({ id }) => id === difference.step);
const siteOf = (setup, client) => serverOfClient(setup, client).site;
const mayMatch = (setup, step, pattern) => subjectsOf(setup, step).some((subject) => covers(pattern, subject));

// Tells whether <pattern> has ">" where the entry of a permission has "*". nats-server takes that for a match.
const seemsCovered = (entry, pattern) => !covers(entry, pattern) && covers(entry, pattern.replace('>', 'any'));

// Returns the patterns in which a step or a rule makes servers announce interest.
function interestOf(part) {
    if (part.action === 'subscribe' && !part.kind) return [part.subject];
    return part.kind === 'mapping' || part.kind === 'import' ? renamingOf(part).slice(0, 1) : [];
}

// Returns the subjects that a remote's user may not 'publish' or 'subscribe' to.
function deniedTo(setup, remote, action) {
    const key = action === 'publish' ? 'deny_exports' : 'deny_imports';
    return setup.rules.filter((rule) => rule.owner === remote.name)
        .flatMap((rule) => (rule.key === key && rule.value) || (rule.effect === 'deny' && rule.action === action ? rule.subject : []));
}

// --- questions about a difference

function isWithin(values, others) {
    const rest = [...others];
    return values.every((value) => rest.includes(value) && rest.splice(rest.indexOf(value), 1));
}

// Tells whether a message got further in the run with the values <further> than in the one with <nearer>.
function getsFurther({ kind }, further, nearer) {
    if (kind !== 'status') return (kind === 'message' || kind === 'answer') && isWithin(nearer, further);
    const answers = (values) => values.filter((value) => value !== 'no responders');
    return !further.includes('no responders') && isWithin(answers(nearer), answers(further));
}

const natterDeliversMore = (difference) => getsFurther(difference, difference.actual, difference.expected);
const natterDeliversLess = (difference) => getsFurther(difference, difference.expected, difference.actual);

// --- the list

const KNOWN = [
    {
        line: '| subscribes to `foo.>`, and is allowed `foo.*` | may | may not |',
        omits: (step, setup) => !step.kind && step.action === 'subscribe' && rulesOf(setup, 'permission', step.client)
            .some((rule) => rule.action === 'subscribe' && rule.effect === 'allow' && seemsCovered(rule.subject, step.subject)),
    }, {
        line: '| subscribes to `foo.>`, and is denied `foo.*` | may not | may, and receives only longer subjects |',
        omits: (step, setup) => !step.kind && step.action === 'subscribe' && rulesOf(setup, 'permission', step.client)
            .some((rule) => rule.action === 'subscribe' && rule.effect === 'deny' && seemsCovered(rule.subject, step.subject)),
    }, {
        line: '| receives its own request | may publish to the reply subject | may not',
        omits: (step, setup) => step.isRequest && hasOption(setup, 'allow_responses', step.client),
    }, {
        line: 'A client with `allow_responses` may also answer a request that it has received twice.',
        omits: (step, setup) => !step.kind && step.action === 'subscribe' && hasOption(setup, 'allow_responses', step.client) &&
            setup.steps.some((other) => other.action === 'subscribe' && other.client === step.client && other.id < step.id &&
                overlap(other.subject, step.subject)),
    }, {
        line: 'If a reload removes a user, its clients get `Authorization Violation` before the node closes them.',
        explains: ({ kind, client, expected, actual }, setup) => kind === 'error' && rulesOf(setup, 'lockout', client).length > 0 &&
            expected.length === 0 && String(actual) === "'Authorization Violation'",
    }, {
        line: '`cluster.permissions` apply to each message. nats-server applies them to the patterns of subscriptions',
        omits: (part, setup) => rulesOf(setup, 'permission').filter(({ owner }) => serversOf(setup, owner).length > 1)
            .some(({ subject }) => interestOf(part).some((pattern) => overlap(subject, pattern) && !covers(subject, pattern))),
    }, {
        line: 'A reload of `cluster.permissions` closes no route.',
        explains: ({ kind, name, actual }, setup) => kind === 'link' && name.startsWith('route') && actual.length === 0 &&
            rulesOf(setup, 'permission').some(({ owner, when }) => when && serversOf(setup, owner).length > 1),
    }, {
        line: 'If a reload changes the permissions of a leaf node\'s user, the hub closes the connection',
        omits: (rule, setup) => rule.kind === 'permission' && rule.when && named(setup.remotes, rule.owner),
    }, {
        line: 'A subject that is denied in one direction still crosses in the other.',
        explains: (difference, setup) => natterDeliversMore(difference) && setup.remotes.some((remote) => {
            const step = stepOf(setup, difference);
            const isDenied = (action) => deniedTo(setup, remote, action).some((pattern) => mayMatch(setup, step, pattern));
            return isDenied(isBelow(setup, siteOf(setup, step.client), remote.site) ? 'subscribe' : 'publish');
        }),
    }, {
        line: 'A queue group receives a message once, also if the other side has a mapping for its subject.',
        explains: (difference, setup) => difference.queue && difference.actual.length >= 1 && natterDeliversLess(difference) &&
            setup.remotes.length > 0 && rulesOf(setup, 'mapping').some(({ subject }) => mayMatch(setup, stepOf(setup, difference), subject)),
    }, {
        line: '`acc` in the header `Nats-Request-Info` keeps the name that the account has where the service is imported.',
        explains: ({ expected, actual }, setup) => setup.remotes.some(({ account, hubAccount }) => account !== hubAccount) &&
            String(expected).replace(/Info: \w/g, '') === String(actual).replace(/Info: \w/g, ''),
    }, {
        line: 'A request to an imported service never reaches subscribers of an imported stream.',
        explains: (difference, setup) => natterDeliversLess(difference) && rulesOf(setup, 'import').some((service) =>
            service.type === 'service' && serversOf(setup, service.owner).length > 1 &&
            mayMatch(setup, stepOf(setup, difference), renamingOf(service)[0]) &&
            rulesOf(setup, 'import', service.owner).some(({ type, from, subject }) =>
                type === 'stream' && from === service.from && overlap(subject, service.subject))),
    },
];

function withoutKnownCauses(setup) {
    const isKept = (part) => !KNOWN.some((entry) => entry.omits?.(part, setup));
    return pruned({ ...setup, rules: setup.rules.filter(isKept), steps: setup.steps.filter(isKept) });
}

const isKnown = (difference, setup) => KNOWN.some((entry) => entry.explains?.(difference, setup));

// Returns the lines of the entries that the page does not have.
function undocumented(page = fs.readFileSync(PAGE, 'utf8')) {
    const text = page.replace(/\s+/g, ' ');
    return KNOWN.map((entry) => entry.line).filter((line) => !text.includes(line));
}

module.exports = { withoutKnownCauses, isKnown, undocumented };
