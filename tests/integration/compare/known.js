"use strict";
// known: the one list of deliberate differences from nats-server.
//
// Each entry quotes its <line> in docs/reference/differences.md, and has one of these functions:
//
//   omits(part, setup)           tells whether a rule or a step causes the difference. Both runs then leave it out.
//   explains(difference, setup)  tells whether an observation differs for this reason. See compare.js.
//
// Keep entries narrow: everything that they match is not compared.

const fs = require("node:fs");
const path = require("node:path");
const { INBOX_SID, inboxOf } = require("./client");
const {
    isBelow,
    isPushed,
    linksOf,
    named,
    pruned,
    renamingOf,
    serverOfClient,
    serversOf,
    subjectsOf,
    usersOf,
} = require("./setup");
const { covers, overlap } = require("./subjects");

const PAGE = path.join(__dirname, "../../../docs/reference/differences.md");
const SERVICE_REPLY = "_R_.server.request";

// --- questions about a setup

// Returns the rules, and each default permission of an account as a permission of each user that it may apply to.
function allRules(setup) {
    const hasOwn = (user) =>
        setup.rules.some(({ kind, owner, when }) => kind === "permission" && owner === user && !when);
    const copies = (rule) =>
        usersOf(setup, rule.owner, rule.account)
            .filter((user) => !hasOwn(user))
            .map((owner) => ({ ...rule, kind: "permission", owner }));
    return setup.rules.flatMap((rule) => (rule.kind === "default" ? copies(rule) : rule));
}

const rulesOf = (setup, kind, owner) =>
    allRules(setup).filter((rule) => rule.kind === kind && (!owner || rule.owner === owner));
const ownersOf = (setup, { kind, owner, account }) =>
    (kind === "permission" && [owner]) || (kind === "default" ? usersOf(setup, owner, account) : []);
const hasOption = (setup, key, owner) => rulesOf(setup, "option", owner).some((rule) => rule.key === key);
const stepOf = (setup, difference) => setup.steps.find(({ id }) => id === difference.step);
const siteOf = (setup, client) => serverOfClient(setup, client).site;
const targetOf = (rule) => renamingOf(rule)[1].replace(/\$\d/g, "*");
const mayMatch = (setup, step, pattern) => subjectsOf(setup, step).some((subject) => covers(pattern, subject));

// Tells whether <pattern> has ">" where the entry of a permission has "*". nats-server takes that for a match.
const seemsCovered = (entry, pattern) => !covers(entry, pattern) && covers(entry, pattern.replace(">", "any"));

// Returns the patterns in which a step or a rule makes servers announce interest.
function interestOf(part) {
    if (part.action === "subscribe" && !part.kind) return [part.subject];
    return part.kind === "mapping" || part.kind === "import" ? renamingOf(part).slice(0, 1) : [];
}

// Returns the subjects that a remote's user may not 'publish' or 'subscribe' to.
function deniedTo(setup, remote, action) {
    const key = action === "publish" ? "deny_exports" : "deny_imports";
    return allRules(setup)
        .filter((rule) => rule.owner === remote.name)
        .flatMap(
            (rule) =>
                (rule.key === key && rule.value) ||
                (rule.effect === "deny" && rule.action === action ? rule.subject : []),
        );
}

// Tells whether the permissions of a client, a remote or a cluster forbid an action for a subject.
function forbids(setup, owner, action, subject) {
    const allowed = rulesOf(setup, "permission", owner.name).filter(
        (rule) => rule.action === action && rule.effect === "allow",
    );
    return (
        deniedTo(setup, owner, action).some((denied) => covers(denied, subject)) ||
        (allowed.length > 0 && !allowed.some((rule) => covers(rule.subject, subject)))
    );
}

// The same for any of the subjects of a message.
const mayForbid = (setup, owner, action, step) =>
    subjectsOf(setup, step).some((subject) => forbids(setup, owner, action, subject));

// Tells whether a client or a remote may neither publish nor subscribe to an inbox, before or after the reload.
const forbidsReply = (setup, owner, inbox) =>
    ["before", "after"].some((time) => {
        const rules = setup.rules.filter(({ when }) => !when || when === time);
        return ["publish", "subscribe"].every((action) => forbids({ ...setup, rules }, owner, action, inbox));
    });

const callsImport = (setup, step) =>
    rulesOf(setup, "import").some((rule) => rule.type === "service" && mayMatch(setup, step, renamingOf(rule)[0]));

// Returns the rules that make the export behind an import private.
const privacyOf = (setup, { owner, from, type }) =>
    rulesOf(setup, "private", owner).filter(({ account, exportType }) => account === from && exportType === type);

// Tells whether a server or an account at either end of a remote has a limit of payload.
const limitsPayload = (setup, remote) =>
    setup.rules.some(
        ({ key, owner, account }) =>
            /payload/.test(key) &&
            ((owner === remote.site && (!account || account === remote.account)) ||
                (owner === remote.hub && (!account || account === remote.hubAccount))),
    );

// --- questions about a difference

function isWithin(values, others) {
    const rest = [...others];
    return values.every((value) => rest.includes(value) && rest.splice(rest.indexOf(value), 1));
}

// Tells whether a message got further in the run with the values <further> than in the one with <nearer>.
function getsFurther({ kind }, further, nearer) {
    if (kind !== "status") return (kind === "message" || kind === "answer") && isWithin(nearer, further);
    const answers = (values) => values.filter((value) => value !== "no responders");
    return !further.includes("no responders") && isWithin(answers(nearer), answers(further));
}

const natterDeliversMore = (difference) => getsFurther(difference, difference.actual, difference.expected);
const natterDeliversLess = (difference) => getsFurther(difference, difference.expected, difference.actual);

// Returns the mappings and service imports for a message, except those at the site where it is published.
function renamingsAfar(setup, difference) {
    const step = stepOf(setup, difference);
    return setup.rules.filter(
        (rule) =>
            step &&
            (rule.kind === "mapping" || rule.type === "service") &&
            rule.owner !== siteOf(setup, step.client) &&
            mayMatch(setup, step, renamingOf(rule)[0]),
    );
}

// Returns the subscriptions of queue groups that a message may match.
const membersFor = (setup, difference) =>
    setup.steps.filter(({ queue, subject }) => queue && mayMatch(setup, stepOf(setup, difference), subject));

// Returns the imports that can bring a message to a member of the queue group, each as one more copy.
const importsToGroup = (setup, difference) =>
    rulesOf(setup, "import").filter((rule) => {
        const receivers = usersOf(setup, rule.owner, rule.type === "stream" ? rule.account : rule.from);
        return (
            mayMatch(setup, stepOf(setup, difference), renamingOf(rule)[0]) &&
            membersFor(setup, difference).some(
                ({ queue, client, subject }) =>
                    queue === difference.queue && receivers.includes(client) && overlap(subject, targetOf(rule)),
            )
        );
    });

// Tells whether a leaf connection has closed in only one run, and had no natter-node in that run.
function isClosedOnlyByNatsServers({ kind, name, actual }, setup) {
    const link = kind === "failure" && named(linksOf(setup), name);
    return (
        link?.remote && (actual.length === 0 || ![link.from, link.to].some((end) => named(setup.servers, end).isNatter))
    );
}

// --- the list

const KNOWN = [
    {
        line: "A client gets `-ERR` for a message that the node drops",
        explains: ({ kind, expected, actual }) =>
            kind === "error" &&
            String(actual.filter((error) => !error.includes("dropped (jetstream_domain)"))) === String(expected),
    },
    {
        line: "| subscribes to `foo.>`, and is allowed `foo.*` | may | may not |",
        omits: (step, setup) =>
            !step.kind &&
            step.action === "subscribe" &&
            rulesOf(setup, "permission", step.client).some(
                (rule) =>
                    rule.action === "subscribe" && rule.effect === "allow" && seemsCovered(rule.subject, step.subject),
            ),
    },
    {
        line: "| subscribes to `foo.>`, and is denied `foo.*` | may not | may, and receives only longer subjects |",
        omits: (step, setup) =>
            !step.kind &&
            step.action === "subscribe" &&
            rulesOf(setup, "permission", step.client).some(
                (rule) =>
                    rule.action === "subscribe" && rule.effect === "deny" && seemsCovered(rule.subject, step.subject),
            ),
    },
    {
        line: "| receives its own request | may publish to the reply subject | may not",
        omits: (step, setup) => step.isRequest && hasOption(setup, "allow_responses", step.client),
    },
    {
        line: "A client with `allow_responses` may also reply to a request that it has received twice.",
        omits: (step, setup) =>
            !step.kind &&
            step.action === "subscribe" &&
            hasOption(setup, "allow_responses", step.client) &&
            setup.steps.some(
                (other) =>
                    other.action === "subscribe" &&
                    other.client === step.client &&
                    other.id < step.id &&
                    overlap(other.subject, step.subject),
            ),
    },
    {
        line: "If a reload removes a user, its clients get `Authorization Violation` before the node closes them.",
        explains: ({ kind, client, expected, actual }, setup) =>
            kind === "error" &&
            rulesOf(setup, "lockout", client).length > 0 &&
            expected.length === 0 &&
            String(actual) === "'Authorization Violation'",
    },
    {
        line: "`cluster.permissions` apply to each message. nats-server applies them to the patterns of subscriptions",
        omits: (part, setup) =>
            rulesOf(setup, "permission")
                .filter(({ owner }) => serversOf(setup, owner).length > 1)
                .some(({ subject }) =>
                    interestOf(part).some((pattern) => overlap(subject, pattern) && !covers(subject, pattern)),
                ),
    },
    {
        line: "A reload of `cluster.permissions` applies to all routes.",
        omits: (rule, setup) => rule.kind === "permission" && rule.when && serversOf(setup, rule.owner).length > 2,
    },
    {
        line: "A reload of `cluster.permissions` closes no route.",
        explains: ({ kind, name, actual }, setup) =>
            kind === "link" &&
            name.startsWith("route") &&
            actual.length === 0 &&
            rulesOf(setup, "permission").some(({ owner, when }) => when && serversOf(setup, owner).length > 1),
    },
    {
        line: "If a reload changes the permissions of a leaf node's user, the hub closes the connection",
        omits: (rule, setup) => rule.when && ownersOf(setup, rule).some((owner) => named(setup.remotes, owner)),
    },
    {
        line: "A new account JWT disconnects a client at its subscription limit only if it lowers that limit.",
        omits: (rule, setup) =>
            rule.key === "subs" &&
            !(rule.account && rule.when) &&
            setup.steps.some(({ action }) => action === "reload"),
    },
    {
        line: "They also count towards the `max_connections` of an account that has no `max_leafnodes`",
        omits: ({ key, owner, account }, setup) =>
            key === "conn" && setup.remotes.some((remote) => remote.hub === owner && remote.hubAccount === account),
    },
    {
        line: "A connection to a hub does not count towards an account's connection limit.",
        omits: ({ key, owner, account }, setup) =>
            key === "conn" && setup.remotes.some((remote) => remote.site === owner && remote.account === account),
    },
    {
        line: "The reply from an imported service crosses a leaf connection once.",
        explains: (difference, setup) =>
            difference.kind === "answer" &&
            difference.sid !== INBOX_SID &&
            difference.actual.length > 0 &&
            natterDeliversLess(difference) &&
            rulesOf(setup, "import", siteOf(setup, stepOf(setup, difference).client)).some(
                (rule) =>
                    rule.type === "service" &&
                    serversOf(setup, rule.owner).length > 1 &&
                    setup.remotes.some(({ site }) => site === rule.owner) &&
                    mayMatch(setup, stepOf(setup, difference), renamingOf(rule)[0]),
            ),
    },
    {
        line: "A subject that is denied in one direction still crosses in the other.",
        explains: (difference, setup) =>
            natterDeliversMore(difference) &&
            setup.remotes.some((remote) => {
                const step = stepOf(setup, difference);
                const isDenied = (action) =>
                    deniedTo(setup, remote, action).some((pattern) => mayMatch(setup, step, pattern));
                return isDenied(isBelow(setup, siteOf(setup, step.client), remote.site) ? "subscribe" : "publish");
            }),
    },
    {
        line: "A mapping on the other side neither gives a queue group a second copy of a message, nor sends the message back.",
        explains: (difference, setup) =>
            natterDeliversLess(difference) &&
            renamingsAfar(setup, difference).some(
                ({ kind, owner }) =>
                    kind === "mapping" &&
                    (membersFor(setup, difference).some(({ client }) => siteOf(setup, client) !== owner) ||
                        (difference.queue && difference.actual.length > 0)),
            ),
    },
    {
        line: "If a mapping or a service import renames a message from the other side, all queue groups on the new subject receive it.",
        explains: (difference, setup) =>
            difference.queue &&
            natterDeliversMore(difference) &&
            difference.actual.length <= 1 + importsToGroup(setup, difference).length &&
            renamingsAfar(setup, difference).length > 0 &&
            membersFor(setup, difference).some(({ queue }) => queue !== difference.queue),
    },
    {
        line: "A reply from a hub also reaches subscribers of its subject in the hub's other account.",
        explains: (difference, setup) =>
            difference.kind === "answer" &&
            difference.sid !== INBOX_SID &&
            natterDeliversMore(difference) &&
            rulesOf(setup, "import").some(
                (rule) =>
                    rule.type === "service" &&
                    mayMatch(setup, stepOf(setup, difference), renamingOf(rule)[0]) &&
                    setup.remotes.filter(({ site }) => site === rule.owner).length > 1,
            ),
    },
    {
        line: "Other servers forget the mappings, imports and subscriptions that a reload removes.",
        explains: (difference, setup) =>
            difference.expected.length === 0 &&
            String(difference.actual) === "no responders" &&
            setup.steps.some(({ id, action }) => action === "reload" && id < difference.step) &&
            allRules(setup).some((rule) =>
                rule.kind === "permission"
                    ? rule.when && rule.action === "subscribe" && named(setup.clients, rule.owner)
                    : rule.when === "before" &&
                      interestOf(rule).some((pattern) => mayMatch(setup, stepOf(setup, difference), pattern)),
            ),
    },
    {
        line: "A leaf node announces the mappings that a reload adds.",
        explains: (difference, setup) =>
            natterDeliversMore(difference) &&
            renamingsAfar(setup, difference).some(
                ({ kind, when, owner }) =>
                    kind === "mapping" && when === "after" && setup.remotes.some(({ site }) => site === owner),
            ),
    },
    {
        line: "A node between two servers with the same JetStream domain keeps its leaf connections.",
        explains: (difference, setup) =>
            isClosedOnlyByNatsServers(difference, setup) &&
            difference.round === 0 &&
            rulesOf(setup, "jetstream").some(
                ({ domain }, i, all) => domain && all.findIndex((rule) => rule.domain === domain) < i,
            ),
    },
    {
        line: "A natter leaf node leaves the check of `_R_.>` to its hub.",
        explains: (difference, setup) =>
            difference.kind === "answer" &&
            natterDeliversMore(difference) &&
            rulesOf(setup, "permission").some(
                ({ owner, effect }) => effect === "allow" && named(setup.remotes, owner),
            ) &&
            callsImport(setup, stepOf(setup, difference)),
    },
    {
        line: "A leaf node that serves an import needs permission to publish to `_R_.>`",
        explains: (difference, setup) =>
            difference.kind === "answer" &&
            natterDeliversLess(difference) &&
            callsImport(setup, stepOf(setup, difference)) &&
            setup.remotes.some((remote) => forbids(setup, remote, "publish", SERVICE_REPLY)),
    },
    {
        line: "| has publish permissions, and sets a reply subject that it may neither publish nor reply to | may |",
        omits: (step, setup) => step.isRequest && forbidsReply(setup, { name: step.client }, inboxOf(step)),
    },
    {
        line: "The reply subjects of a leaf node follow",
        explains: (difference, setup) => {
            const step = stepOf(setup, difference);
            return (
                step?.isRequest &&
                natterDeliversLess(difference) &&
                setup.remotes.some(
                    (remote) =>
                        isBelow(setup, siteOf(setup, step.client), remote.site) &&
                        (forbidsReply(setup, remote, inboxOf(step)) ||
                            (callsImport(setup, step) && forbidsReply(setup, remote, SERVICE_REPLY))),
                )
            );
        },
    },
    {
        line: "If two stream imports map a message to two subjects, it crosses a leaf connection under both.",
        explains: (difference, setup) =>
            natterDeliversMore(difference) &&
            setup.remotes.some((remote) =>
                [
                    [remote.site, remote.account],
                    [remote.hub, remote.hubAccount],
                ].some(
                    ([site, account]) =>
                        rulesOf(setup, "import", site).filter(
                            (rule) =>
                                rule.type === "stream" &&
                                rule.account === account &&
                                mayMatch(setup, stepOf(setup, difference), rule.subject),
                        ).length > 1,
                ),
            ),
    },
    {
        line: "If `foo.*` is denied, interest in `foo.>` still crosses a leaf connection.",
        omits: (part, setup) =>
            setup.remotes
                .flatMap((remote) => ["publish", "subscribe"].flatMap((action) => deniedTo(setup, remote, action)))
                .some((denied) => interestOf(part).some((pattern) => seemsCovered(denied, pattern))),
    },
    {
        line: "A message goes to a queue member that is allowed to receive it.",
        explains: (difference, setup) =>
            difference.queue &&
            difference.expected.length === 0 &&
            difference.actual.length === 1 &&
            new Set(
                setup.steps
                    .filter(({ queue }) => queue === difference.queue)
                    .map(({ client }) => siteOf(setup, client)),
            ).size > 1 &&
            setup.remotes.some((remote) =>
                ["publish", "subscribe"].some((action) => mayForbid(setup, remote, action, stepOf(setup, difference))),
            ),
    },
    {
        line: "Leaf nodes also learn of subscriptions on other nodes that `cluster.permissions` do not export to.",
        explains: (difference, setup) =>
            String(difference.expected) === "no responders" &&
            difference.actual.length === 0 &&
            setup.remotes.some(
                ({ hub }) =>
                    rulesOf(setup, "permission", hub).some(({ action }) => action === "subscribe") &&
                    hub !== siteOf(setup, difference.client) &&
                    mayForbid(setup, { name: hub }, "subscribe", stepOf(setup, difference)),
            ),
    },
    {
        line: "If they send a message for such a queue member, the hub gives it to another member.",
        explains: (difference, setup) =>
            difference.queue &&
            difference.expected.length === 0 &&
            difference.actual.length === 1 &&
            membersFor(setup, difference).some(({ queue, client }) => {
                const [step, hub] = [stepOf(setup, difference), siteOf(setup, client)];
                return (
                    queue === difference.queue &&
                    hub !== siteOf(setup, step.client) &&
                    isBelow(setup, siteOf(setup, step.client), hub) &&
                    mayForbid(setup, { name: hub }, "subscribe", step)
                );
            }),
    },
    {
        line: "A message for a queue group is dropped if all members are denied its subject.",
        explains: ({ name, actual }, setup) => {
            const isDenied = ({ queue, client, subject }) =>
                queue && deniedTo(setup, { name: client }, "subscribe").some((denied) => overlap(denied, subject));
            const members = setup.steps.filter(isDenied);
            const serverOf = ({ client }) => serverOfClient(setup, client);
            return (
                name === "traffic" &&
                actual.length === 0 &&
                members.some((a) => members.some((b) => a.queue === b.queue && serverOf(a) !== serverOf(b)))
            );
        },
    },
    {
        line: "An account can import not only services, but also *streams*, that another account has itself imported.",
        explains: (difference, setup) => {
            const streams = rulesOf(setup, "import").filter(({ type }) => type === "stream");
            const follows = (first, second) =>
                first.owner === second.owner &&
                first.account === second.from &&
                privacyOf(setup, first).every(({ when }) => when) &&
                overlap(targetOf(first), second.subject) &&
                [first, second].every(({ subject }) => mayMatch(setup, stepOf(setup, difference), subject));
            return natterDeliversMore(difference) && streams.some((a) => streams.some((b) => follows(a, b)));
        },
    },
    {
        line: "A chain of service imports ends at a private export that does not name the requester's account.",
        omits: (rule, setup) =>
            rule.kind === "import" &&
            rule.type === "service" &&
            rulesOf(setup, "import", rule.owner).some(
                (next) => next.type === "service" && next.account === rule.from && privacyOf(setup, next).length > 0,
            ),
    },
    {
        line: "A reload can remove the last of the global `mappings`.",
        omits: (rule, setup) =>
            rule.kind === "mapping" &&
            rule.account === "$G" &&
            rulesOf(setup, "mapping", rule.owner).every(({ when }) => when === "before"),
    },
    {
        line: "A reload of `cluster.permissions` also applies to the subscriptions of leaf nodes.",
        omits: (rule, setup) =>
            rule.kind === "permission" && rule.when && setup.remotes.some(({ hub }) => hub === rule.owner),
    },
    {
        line: "A reload applies new stream imports to the subscriptions of leaf nodes and hubs.",
        omits: (rule, setup) =>
            rule.type === "stream" &&
            rule.when &&
            setup.remotes.some(
                ({ site, account, hub, hubAccount }) =>
                    (site === rule.owner && account === rule.account) ||
                    (hub === rule.owner && hubAccount === rule.account),
            ),
    },
    {
        line: "Permissions keep their direction with `hub: true`.",
        omits: (rule, setup) =>
            rule.key === "hub" &&
            allRules(setup).some(
                ({ owner, kind, key }) => owner === rule.owner && (kind === "permission" || key?.startsWith("deny_")),
            ),
    },
    {
        line: "A message that is too large for one side of a leaf connection is dropped",
        explains: (difference, setup) =>
            isClosedOnlyByNatsServers(difference, setup) &&
            setup.steps.some(({ id, size }) => id === difference.round && size > 0),
    },
    {
        line: "nats-server includes the `jwt`, so a small request can exceed a payload limit and close the leaf connection.",
        explains: (difference, setup) =>
            isClosedOnlyByNatsServers(difference, setup) &&
            [...difference.expected, ...difference.actual].includes("closed after a large token") &&
            limitsPayload(setup, named(linksOf(setup), difference.name).remote),
    },
    {
        line: "A subscription to one of JetStream's subjects never closes a leaf connection.",
        explains: (difference, setup) =>
            isClosedOnlyByNatsServers(difference, setup) &&
            (hasOption(setup, "default_js_domain") || rulesOf(setup, "jetstream").some(({ domain }) => domain)) &&
            setup.steps.some(
                ({ action, subject }) => action === "subscribe" && /^\$(JS|KV|OBJ)\.[^*>]*$/.test(subject),
            ),
    },
    {
        line: "`default_js_domain` also works after a reload, and next to the global `mappings`.",
        omits: (rule, setup) =>
            rule.key === "default_js_domain" &&
            Object.values(rule.value).includes("d") &&
            (setup.steps.some(({ action }) => action === "reload") ||
                rulesOf(setup, "mapping", rule.owner).some(({ account }) => account === "$G")),
    },
    {
        line: "With a full resolver, nats-server also forgets it if a route names the account before a client does.",
        omits: (rule, setup) =>
            rule.key === "default_js_domain" &&
            Object.values(rule.value).includes("d") &&
            isPushed(setup, rule.owner) &&
            serversOf(setup, rule.owner).length > 1,
    },
    {
        line: "`acc` in the header `Nats-Request-Info` keeps the name that the account has where the service is imported.",
        explains: ({ expected, actual }, setup) =>
            setup.remotes.some(({ account, hubAccount }) => account !== hubAccount) &&
            String(expected).replace(/Info: \w/g, "") === String(actual).replace(/Info: \w/g, ""),
    },
    {
        line: "A request to an imported service also reaches the accounts that import its subject as a stream",
        omits: (step, setup) =>
            step.action === "publish" &&
            !step.kind &&
            rulesOf(setup, "import").some(
                (service) =>
                    service.type === "service" &&
                    mayMatch(setup, step, renamingOf(service)[0]) &&
                    rulesOf(setup, "import", service.owner).some(
                        ({ type, from, subject }) =>
                            type === "stream" && from === service.from && mayMatch(setup, step, subject),
                    ),
            ),
    },
];

function withoutKnownCauses(setup) {
    const isKept = (part) => !KNOWN.some((entry) => entry.omits?.(part, setup));
    return pruned({ ...setup, rules: setup.rules.filter(isKept), steps: setup.steps.filter(isKept) });
}

// Returns those differences that an entry explains. If a client receives a request in only one run, it also gets an
// error for its answer in only that run.
function knownAmong(differences, setup) {
    const known = differences.filter((difference) => KNOWN.some((entry) => entry.explains?.(difference, setup)));
    const others = (errors) => String(errors.filter((error) => !/Publish to "(_INBOX|_R_)/.test(error)));
    return [
        ...known,
        ...differences.filter(
            ({ kind, client, round, expected, actual }) =>
                kind === "error" &&
                others(expected) === others(actual) &&
                known.some((cause) => cause.kind === "message" && cause.client === client && cause.round === round),
        ),
    ];
}

// Returns the lines of the entries that the document does not have.
function undocumented(page = fs.readFileSync(PAGE, "utf8")) {
    const text = page.replace(/\s+/g, " ");
    return KNOWN.map((entry) => entry.line).filter((line) => !text.includes(line));
}

module.exports = { withoutKnownCauses, knownAmong, undocumented };
