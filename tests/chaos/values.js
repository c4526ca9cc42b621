"use strict";
// values: what both sites give to the chart. These are the README's values, and the rules and users of the guides.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");

const CHART = path.join(__dirname, "../../deploy/helm/natter");

// For requests: the callers' timeout minus the longest job, in rows/jobs.js.
const MAX_WAITS = { short: "19s", long: "20s", minute: "15s", posted: "30s" };

// Returns the value in brackets that begins where <pattern> ends in a guide. The chart copies it without a change.
function fromGuide(name, pattern) {
    const text = fs.readFileSync(path.join(__dirname, "../../docs/guides", name), "utf8").replace(/ +# .*/g, "");
    const match = pattern.exec(text);
    if (match === null) throw new Error(`${name} no longer has ${pattern}`);
    let [value, depth] = ["", 0];
    for (const character of text.slice(match.index + match[0].length)) {
        value += character;
        depth += "[{".includes(character) - "]}".includes(character);
        if (depth === 0) break;
    }
    return `<< ${value.replace(/(?<=[[{,])\n\s*|\n\s*(?=[\]}])/g, " ").replace(/\n\s*/g, ", ")} >>`;
}

// The site supplies the Secrets `certificate` and `people`.
const makeValues = () => ({
    serviceAccounts: {
        enabled: true, // with the grants of "Long jobs for other namespaces" in kubernetes.md
        grants: { "shop/worker": { publish: ["_REPLY.web.>"] }, "web/front": { publish: ["shop.jobs.>"] } },
    },
    tls: { cluster: { enabled: true, secretName: "certificate" } },
    websocket: { enabled: true, host: "shop.example" },
    redis: { enabled: true },
    mqtt: { enabled: true },
    dns: { enabled: true, accounts: ["$G"] },
    extraVolumes: [{ name: "people", secret: { secretName: "people" } }],
    extraVolumeMounts: [{ name: "people", mountPath: "/etc/natter/people" }],
    config: {
        websocket: { http: true, token_cookie: "token" },
        authorization: {
            users: [
                fromGuide("browsers.md", /(?=\{ user: backend)/),
                fromGuide("mqtt.md", /(?=\{ user: panel)/),
                fromGuide("redis.md", /(?=\{ user: web)/),
            ],
            tokens: [
                {
                    secret_file: "/etc/natter/people/secret",
                    permissions: fromGuide("browsers.md", /permissions (?=\{)/),
                    limits: fromGuide("browsers.md", /limits (?=\{)/),
                },
            ],
        },
        last_value: fromGuide("browsers.md", /last_value: (?=\[)/),
        work_queues: Object.entries(MAX_WAITS).map(([kind, wait]) => ({
            subject: `shop.jobs.${kind}`,
            group: "workers",
            max_wait: wait,
        })),
    },
});

// The ServiceAccounts of the rows, as NAMESPACE.NAME. A site writes their tokens into files with these names.
const PODS = ["shop.caller", "shop.worker", "web.front", "web.db0", "web.db1", "web.db2", "web.primary"];

// Returns the files of a Secret with a new certificate. <names> are written as openssl wants them: "DNS:a,IP:1.2.3.4".
function makeCertificate(names) {
    const cwd = process.env.TMPDIR;
    const request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";
    execFileSync(
        "sh",
        [
            "-ec",
            `${request} -keyout ca.key -out ca.crt -subj /CN=ca
        ${request} -keyout tls.key -out tls.crt -subj /CN=natter -CA ca.crt -CAkey ca.key \
            -addext basicConstraints=CA:false -addext subjectAltName=${names}`,
        ],
        { cwd, stdio: "pipe" },
    );
    return Object.fromEntries(
        ["ca.crt", "tls.crt", "tls.key"].map((name) => [name, fs.readFileSync(path.join(cwd, name), "utf8")]),
    );
}

module.exports = { CHART, PODS, makeCertificate, makeValues };
