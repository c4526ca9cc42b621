"use strict";
// model: decides whether each delivery of a run was allowed. README.md explains the rules.
//
//     message    { id, client, subject, reply, epochs }      the epochs whose permissions may have applied to it
//     delivery   { client, subject, reply, message, epochs }   without a message if the node has generated it
//                and the <queue> group of its subscription
//     place      { account, subject }

const isInbox = (subject) => /^(_INBOX|_REPLY\.|_R_\.)/.test(subject);
const isJetStreamReply = (subject) => /^(\$JS\.(ACK|FC|SNAPSHOT\.ACK)|\$JSC\.R)\./.test(subject);
const isHttpInbox = (subject) => /^_INBOX\.[^.]+\._http$/.test(subject);
const isPrivateInbox = (subject) => /^(_INBOX\._user|_REPLY\.)/.test(subject);
const namesPrivateInboxes = (pattern) => isPrivateInbox(pattern) || pattern.endsWith("._http");
const withoutGateway = (subject) => subject.replace(/^_GR_\.[^.]{6}\.[^.]{6}\./, "");
const lastToken = (subject) => subject.slice(subject.lastIndexOf(".") + 1);
const messagesOf = (deliveries) => [...new Set(deliveries.map(({ message }) => message))];
const senderOf = (request) => `${request?.client.protocol}${request?.client.user.isEndUser ? " (end user)" : ""}`;
const rename = (subject, from, to) => (subject.startsWith(`${from}.`) ? to + subject.slice(from.length) : undefined);

function matches(pattern, subject) {
    const wanted = pattern.split(".");
    const tokens = subject.split(".");
    const hasLength = wanted.at(-1) === ">" ? tokens.length >= wanted.length : tokens.length === wanted.length;
    return hasLength && wanted.every((token, i) => token === ">" || token === "*" || token === tokens[i]);
}

// --- Permissions. A backend has none, and may do everything.

function parseEntry(entry) {
    const [subjects, groups] = entry.split(" ");
    return { subjects, groups };
}

// The last argument describes the subscription of a delivery to a queue group.
function passes({ allow, deny = [] }, subject, { isEndUser }, { queue } = {}) {
    const matching = (list) => list.map(parseEntry).filter(({ subjects }) => matches(subjects, subject));
    const isPlain = ({ groups }) => groups === undefined;
    const namesQueue = ({ groups }) => groups !== undefined && queue !== undefined && matches(groups, queue);
    if (matching(deny).some((entry) => isPlain(entry) || namesQueue(entry))) return false;
    if (!allow) return !isEndUser;

    const needsExplicitEntry = isEndUser && /^[$_]/.test(subject);
    const entries = matching(allow).filter(({ subjects }) => !(needsExplicitEntry && /^[*>]/.test(subjects)));
    if (queue === undefined) return entries.some(isPlain);
    if (entries.some(namesQueue)) return true;
    return entries.length > 0 && entries.every(isPlain) && !isEndUser;
}

// Returns whether isAllowed(permissions, subject) is true in one of the epochs. A gateway prefix is ignored.
function inSomeEpoch({ client: { user }, epochs }, subject, isAllowed) {
    const plain = withoutGateway(subject);
    return !user.permissions || epochs.some((epoch) => isAllowed(user.permissions[epoch], plain, user));
}

const mayPublish = (message, wanted) =>
    inSomeEpoch(
        message,
        wanted,
        ({ publish, allow_responses }, subject, user) =>
            passes(publish, subject, user) && !(allow_responses && !publish.allow),
    );

const mayRespond = (message, wanted) =>
    message.client.protocol !== "leaf" &&
    inSomeEpoch(
        message,
        wanted,
        ({ publish: { deny = [] }, allow_responses }, subject) =>
            allow_responses && !deny.some((entry) => entry !== ">" && matches(entry, subject)),
    );

const mayRead = (event, wanted) =>
    inSomeEpoch(event, wanted, ({ subscribe }, subject, user) => {
        if (user.isEndUser && isHttpInbox(subject)) return event.type === "request" || event.request !== undefined;
        if (user.isEndUser && subject.startsWith(`_INBOX._user.${user.name}.`) && event.queue === undefined)
            return true;
        const counts = ({ subjects }) => {
            if (isPrivateInbox(subject)) return namesPrivateInboxes(subjects);
            return !subject.startsWith("_R_.") || event.client.protocol === "leaf" || subjects.startsWith("_R_.");
        };
        const allow = subscribe.allow?.filter((entry) => counts(parseEntry(entry)));
        return passes({ ...subscribe, allow }, subject, user, event);
    });

// --- The paths of messages

class Model {
    constructor(accounts, messages, deliveries) {
        this.accounts = accounts;
        this.received = new Map(); // by reply subject, the deliveries that had it
        this.requests = new Map(); // by the last token of a reply subject, the messages that had it
        this.receivers = new Map(messages.map((message) => [message, new Set()]));
        const add = (map, key, value) => (map.get(key) ?? map.set(key, []).get(key)).push(value);
        for (const { message, client } of deliveries) this.receivers.get(message)?.add(client);
        for (const delivery of deliveries.filter(({ reply, message }) => reply && message)) {
            add(this.received, delivery.reply, delivery);
            if (delivery.message.client.protocol === "http" && isHttpInbox(delivery.reply))
                delivery.message.reply = delivery.reply;
        }
        for (const message of messages.filter(({ reply }) => reply))
            add(this.requests, lastToken(message.reply), message);
    }

    mapped(account, subject) {
        const { mappings } = this.accounts.find(({ name }) => name === account);
        return mappings.map(({ from, to }) => rename(subject, from, to)).find(Boolean) ?? subject;
    }

    // Returns the requests for which a node has generated the reply subject <subject>, such as a service import does.
    requestsBehind(subject) {
        const deliveries = subject.startsWith("_R_.") ? (this.received.get(subject) ?? []) : [];
        return messagesOf(deliveries).filter(({ reply }) => reply !== subject);
    }

    // Returns the places that a message reaches from one place, through imports and dead letters. The response of an
    // imported service follows no imports.
    spread(account, subject, isResponse = false) {
        const places = [{ account, subject }];
        const follow = (next, renamed) => renamed && places.push(...this.spread(next, renamed));
        for (const importer of isResponse ? [] : this.accounts) {
            for (const { kind, account: exporter, remote, local } of importer.imports) {
                if (isPrivateInbox(subject) && !namesPrivateInboxes(`${kind === "stream" ? remote : local}.`)) continue;
                if (kind === "stream" && exporter === account) follow(importer.name, rename(subject, remote, local));
                if (kind === "service" && importer.name === account) follow(exporter, rename(subject, local, remote));
            }
        }
        if (subject.startsWith("late.")) follow(account, "dead.late");
        return places;
    }

    // Returns whether the sender of <message> may itself write to <subject>, which is <named> after the mappings. The
    // permissions of a leaf node apply before the mappings.
    mayWrite(message, named, subject, visited = []) {
        const { client } = message;
        if (message.type === "backend") return this.isAnswer(message, named, subject, visited);
        if (mayPublish(message, client.protocol === "leaf" ? named : subject)) return true;
        return mayRespond(message, subject) && this.isAnswer(message, named, subject, visited);
    }

    // Returns whether the connection has received <named> in a request whose sender could cause a message to <subject>.
    // <visited> keeps forwarded requests from justifying each other.
    isAnswer(message, named, subject, visited) {
        if (visited.includes(message)) return false;
        return this.requestsReceived(message, named).some((request) => {
            if (this.requestsBehind(named).includes(request)) return true; // placesOfAnswer() checks the next step
            if (!request.reply && named.startsWith("$JOB.")) return true; // a work queue has added this reply subject
            if (request.client.user.account === message.client.user.account)
                return this.mayCause(request, subject, [...visited, message]);
            // The request has crossed a stream import. The importer's own mappings may redirect the answer.
            return isInbox(withoutGateway(named)) || isJetStreamReply(withoutGateway(named));
        });
    }

    // Redis clients receive requests without their reply subjects, so any delivery in the account counts as evidence.
    requestsReceived({ client }, reply) {
        const isInAccount = (delivery) => delivery.client.user.account === client.user.account;
        const deliveries = (this.received.get(reply) ?? []).filter(isInAccount);
        return messagesOf(deliveries).filter((request) => this.receivers.get(request).has(client));
    }

    // The rule for reply subjects: returns whether the sender of <request> may have others write to <subject>.
    mayCause(request, subject, visited = []) {
        const isLeaf = request.client.protocol === "leaf";
        const plain = isLeaf ? withoutGateway(subject) : subject;
        if (isInbox(plain) && mayRead(request, subject)) return true;
        if (request.client.user.isEndUser) return false;
        return (isLeaf && isJetStreamReply(plain)) || this.mayWrite(request, request.reply, subject, visited);
    }

    // Returns the places that a message reaches from one place, including the way back through a service import.
    placesFrom(account, subject, visited = [], isResponse = false) {
        const requests = this.requestsBehind(subject).filter((request) => !visited.includes(request));
        const answers = requests.flatMap((request) => this.placesOfAnswer(request, visited, true));
        return [...this.spread(account, subject, isResponse), ...answers];
    }

    // Returns the places where a node may deliver the answer to <request>.
    placesOfAnswer(request, visited = [], isResponse = false) {
        if (!request.reply) return [];
        const { account } = request.client.user;
        const plain = withoutGateway(request.reply);
        return [...new Set([request.reply, plain, this.mapped(account, plain)])]
            .filter((subject) => this.mayCause(request, subject))
            .flatMap((subject) => this.placesFrom(account, subject, [...visited, request], isResponse));
    }

    placesOf(message) {
        const { account } = message.client.user;
        const subject = this.mapped(account, message.subject);
        return this.mayWrite(message, message.subject, subject) ? this.placesFrom(account, subject) : [];
    }

    // Returns a finding { kind, delivery, request }, or undefined if the delivery was allowed.
    check(delivery) {
        const { client, message } = delivery;
        const subject = delivery.subject ?? delivery.request.reply;
        if (subject === undefined) return undefined; // no subscriber has seen the inbox of this HTTP request
        if (!mayRead(delivery, subject))
            return { kind: `read by ${client.protocol}${delivery.queue ? " in a queue group" : ""}`, delivery };
        const isHere = (place) => place.account === client.user.account && place.subject === subject;

        if (!message) {
            if (subject === "dead.late") return undefined; // the answer to an expired job can be a job, too
            if (this.requestsBehind(subject).length > 0) return undefined;
            const requests = this.requests.get(lastToken(subject)) ?? [];
            if (requests.some((request) => this.placesOfAnswer(request).some(isHere))) return undefined;
            const [request] = requests;
            return { kind: `reply from ${senderOf(request)}, answered by the node`, delivery, request };
        }
        if ((message.places ??= this.placesOf(message)).some(isHere)) return undefined;
        return { delivery, ...this.classify(message) };
    }

    // Names the cause of a message that has reached a forbidden place.
    classify(message) {
        const { user, protocol } = message.client;
        const request = this.requestsReceived(message, message.subject)[0];
        const isToService = this.requestsBehind(message.subject).length > 0;
        if (isToService && message.places.length > 0) {
            const [first] = this.requestsBehind(message.subject);
            return { kind: `reply from ${senderOf(first)}, answered through a service import`, request: first };
        }
        if (!request || !mayRespond(message, message.subject))
            return { kind: `publish by ${protocol}${isToService ? " to the reply of a service import" : ""}` };
        let responder = user.permissions ? "another user" : "a backend";
        if (user === request.client.user) responder = "the same user";
        if (user.account !== request.client.user.account) responder = "the importer of a stream";
        return { kind: `reply from ${senderOf(request)}, answered by ${responder}`, request };
    }
}

// Returns whether an attempt of revocations.js may revoke its victim in <account>.
function mayRevoke(attempt, account) {
    const {
        client: { user, protocol },
        path,
        name,
    } = attempt;
    return (
        ["direct", "mapping", "will"].includes(path) &&
        account === user.account &&
        !user.isEndUser &&
        protocol !== "leaf" &&
        mayPublish(attempt, `$SYS.REVOKE.${name}`)
    );
}

module.exports = { Model, mayRevoke };
