"use strict";
// api_server: a mock of the Kubernetes API server, which lists and watches Services and EndpointSlices.

const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const { file, writeFile } = require("../../support/harness");

const PATHS = { "/api/v1/services": "Service", "/apis/discovery.k8s.io/v1/endpointslices": "EndpointSlice" };

/** A Service that has opted in. `id` is "NAMESPACE/NAME". */
function service(id, { annotations, labels = { "natter/register": "true" }, ports = [{ port: 80 }], ...spec } = {}) {
    const [namespace, name] = id.split("/");
    return {
        apiVersion: "v1",
        kind: "Service",
        metadata: { namespace, name, labels, annotations },
        spec: { ports, ...spec },
    };
}

/** A slice of the Service `id`. An endpoint can be given as its address. */
function slice(id, endpoints, { suffix = "a", ports = [{ name: "", port: 8080 }], addressType = "IPv4" } = {}) {
    const [namespace, name] = id.split("/");
    return {
        apiVersion: "discovery.k8s.io/v1",
        kind: "EndpointSlice",
        metadata: { namespace, name: `${name}-${suffix}`, labels: { "kubernetes.io/service-name": name } },
        addressType,
        ports,
        endpoints: endpoints?.map((endpoint) => (typeof endpoint === "string" ? { addresses: [endpoint] } : endpoint)),
    };
}

/** Returns the path of a self-signed certificate for 127.0.0.1. */
function certificate(name) {
    const [cert, key] = [file(`${name}.pem`), file(`${name}.key`)];
    const options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext subjectAltName=IP:127.0.0.1";
    if (!fs.existsSync(cert))
        execFileSync("openssl", [...options.split(" "), "-subj", `/CN=${name}`, "-keyout", key, "-out", cert], {
            stdio: "ignore",
        });
    return cert;
}

function isSelected(object, { kind, query }) {
    const [label, value] = query.labelSelector.split("=");
    const actual = object?.metadata.labels?.[label];
    return object?.kind === kind && actual !== undefined && (value === undefined || actual === value);
}

class ApiServer {
    objects = new Map();
    /** The changes so far. The index of each, plus one, is its resourceVersion. */
    changes = [];
    /** Each request, as { kind, query, token, at, response }. */
    requests = [];
    watches = new Set();
    /** Versions before this one get 410 Gone. */
    oldestVersion = 0;
    pageSize = Infinity;
    token = "first";
    /** Returns true if it has taken over a request. */
    intercept = () => false;

    constructor(uid = "one") {
        this.put({
            ...slice("default/kubernetes", []),
            metadata: { ...slice("default/kubernetes").metadata, name: "kubernetes", uid },
        });
    }

    async start() {
        const [cert, key] = [certificate("api"), file("api.key")].map((path) => fs.readFileSync(path));
        this.server = https.createServer({ cert, key }, (request, response) => this.#serve(request, response));
        await once(this.server.listen(0, "127.0.0.1"), "listening");
        this.port = this.server.address().port;
        this.tokenFile = writeFile(`token-${this.port}`, `${this.token}\n`);
        return this;
    }

    stop() {
        this.server.close();
        this.server.closeAllConnections();
    }

    /** The options with which `natter register --kubernetes` uses this server. */
    get args() {
        const url = `https://127.0.0.1:${this.port}/`;
        return ["--api-server", url, "--api-ca", certificate("api"), "--api-token-file", this.tokenFile];
    }

    put(...objects) {
        for (const object of objects) this.#change(object, object);
    }

    delete(object) {
        this.#change(object, undefined);
    }

    /** Returns to the state of an earlier version, as etcd does from a backup. Open watches hear nothing of it. */
    restore(version) {
        const kept = this.changes.slice(0, version);
        const { watches } = this;
        Object.assign(this, { watches: new Set(), objects: new Map(), changes: [] });
        for (const { before, after } of kept) this.#change(after ?? before, after);
        this.watches = watches;
    }

    /** Writes an event in two pieces, as a network may deliver it. */
    send({ response }, type, object) {
        const line = `${JSON.stringify({ type, object })}\n`;
        response.write(line.slice(0, 20));
        response.write(line.slice(20));
    }

    refuse({ response }, code, message, headers = {}) {
        response.writeHead(code, headers).end(JSON.stringify({ kind: "Status", code, message }));
        return true;
    }

    #change({ kind, metadata }, after) {
        const key = `${kind}/${metadata.namespace}/${metadata.name}`;
        const change = { before: this.objects.get(key), after, version: this.changes.length + 1 };
        this.changes.push(change);
        if (after) this.objects.set(key, after);
        else this.objects.delete(key);
        for (const watch of this.watches) this.#announce(watch, change);
    }

    #announce(watch, { before, after, version }) {
        const [was, is] = [before, after].map((object) => isSelected(object, watch));
        if (!was && !is) return;
        const object = is ? after : before;
        const metadata = { ...object.metadata, resourceVersion: String(version) };
        this.send(watch, is ? (was ? "MODIFIED" : "ADDED") : "DELETED", { ...object, metadata });
    }

    #serve({ url, headers }, response) {
        const { pathname, searchParams } = new URL(url, "https://127.0.0.1");
        const query = Object.fromEntries(searchParams);
        const token = headers.authorization?.replace("Bearer ", "");
        const request = { kind: PATHS[pathname], query, token, at: performance.now(), response };
        this.requests.push(request);
        if (this.intercept(request)) return;
        if (token !== this.token) this.refuse(request, 401, "Unauthorized");
        else if (query.watch) this.#watch(request);
        else this.#list(request);
    }

    // All pages show the state at the first one. The token has characters that a URL must escape.
    #list(request) {
        const [version, from] = request.query.continue?.split("+&").map(Number) ?? [this.changes.length, 0];
        const state = new Map();
        for (const { before, after } of this.changes.slice(0, version)) {
            const { kind, metadata } = after ?? before;
            state.set(`${kind}/${metadata.namespace}/${metadata.name}`, after);
        }
        const all = [...state.values()].filter((object) => isSelected(object, request));
        const to = from + Math.min(this.pageSize, Number(request.query.limit));
        const metadata = {
            resourceVersion: String(version),
            continue: to < all.length ? `${version}+&${to}` : undefined,
        };
        request.response.end(JSON.stringify({ metadata, items: all.slice(from, to) }));
    }

    #watch(watch) {
        const { query, response } = watch;
        response.flushHeaders();
        if (Number(query.resourceVersion) < this.oldestVersion) {
            this.send(watch, "ERROR", { kind: "Status", metadata: {}, code: 410, message: "too old resource version" });
            response.end();
            return;
        }
        if (Number(query.resourceVersion) > this.changes.length) {
            setTimeout(() => response.end(), query.timeoutSeconds * 1000).unref();
            return;
        }
        for (const change of this.changes.slice(Number(query.resourceVersion))) this.#announce(watch, change);
        this.watches.add(watch);
        const timer = setTimeout(() => {
            if (!this.watches.delete(watch)) return; // the test has silenced it
            const metadata = { resourceVersion: String(this.changes.length) };
            if (query.allowWatchBookmarks) this.send(watch, "BOOKMARK", { kind: watch.kind, metadata });
            response.end();
        }, query.timeoutSeconds * 1000);
        response.on("close", () => {
            clearTimeout(timer);
            this.watches.delete(watch);
        });
    }
}

module.exports = { ApiServer, certificate, service, slice };
