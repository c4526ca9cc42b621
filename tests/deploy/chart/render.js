"use strict";
// Renders the chart, and lays out the files and variables of its pods as Kubernetes would.
const { execFileSync } = require("node:child_process");
const { mkdirSync, readdirSync, readFileSync, writeFileSync } = require("node:fs");
const { join } = require("node:path");
const { parseAllDocuments } = require("yaml");

const here = __dirname;
const chart = join(here, "../../../deploy/helm/natter");
const manifests = join(here, "../../../deploy/kubernetes/natter.yaml");

/** Names of the sets of values in values/. */
const sets = readdirSync(join(here, "values")).map((file) => file.replace(".yaml", ""));

function parse(text) {
    return parseAllDocuments(text)
        .map((document) => {
            if (document.errors.length > 0) throw document.errors[0];
            return document.toJS();
        })
        .filter((object) => object !== null);
}

/** @param {string} file below docs/ */
const readDocument = (file) => readFileSync(join(here, "../../../docs", file), "utf8");

/** The texts of the values in a document. @param {string} file */
const valuesIn = (file) => [...readDocument(file).matchAll(/^```yaml\n(.*?)^```/gms)].map(([, values]) => values);

/** The first object of this kind that a document shows. @param {string} file @param {string} kind */
const objectIn = (file, kind) =>
    parse(readDocument(file).match(new RegExp(`^ {4}apiVersion: .*\\n {4}kind: ${kind}\\n(.+\\n)+`, "m"))[0])[0];

/** Returns what `helm template` prints for the release "shop". Throws if helm refuses the values; `stderr` says why. */
function template(set, ...args) {
    return execFileSync(
        "helm",
        ["template", "shop", chart, "--namespace", "trade", "--values", join(here, "values", `${set}.yaml`), ...args],
        { encoding: "utf8", stdio: "pipe" },
    );
}

/** Returns the objects of the release, with the Jobs that check an upgrade. Its passwords exist already, since the
 * chart generates none
 *  without Kubernetes. */
function render(set, ...args) {
    return parse(template(set, "--set", "existingSecret=passwords,anonymousClients=true,checkConfig=always", ...args));
}

/** `name` is without the digest that ends the names of objects with the configuration. */
function find(objects, kind, name) {
    const found = objects.find(
        (object) => object.kind === kind && object.metadata.name.replace(/-[0-9a-f]{10}$/, "") === name,
    );
    if (found === undefined) throw new Error(`there is no ${kind} ${name}`);
    return found;
}

/** All pod templates, each with the name of its object. */
function pods(objects) {
    return objects
        .filter((object) => ["Deployment", "Job", "Pod"].includes(object.kind))
        .map((object) => ({ name: object.metadata.name, ...(object.kind === "Pod" ? object : object.spec.template) }));
}

const token = [{ alg: "RS256" }, { iss: "kubernetes" }, ""]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");

const downwardApi = {
    "metadata.name": "shop-natter-6d5f7c9b8-x2x7k",
    "metadata.uid": "8d4f1c1e",
    "metadata.labels['topology.kubernetes.io/zone']": "", // a machine without a zone
    "status.podIP": "10.9.8.7",
    "status.hostIP": "192.0.2.7",
};

/** The environment of a container. Keys of Secrets that the chart does not create have the value `secret`.
 * `missing(name)` returns the
 *  data of the objects in `envFrom`. */
function environment(container, secret, missing) {
    const variables = { KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: "443" };
    for (const { configMapRef, secretRef } of container.envFrom ?? [])
        Object.assign(variables, missing((configMapRef ?? secretRef).name));
    for (const { name, value, valueFrom } of container.env) {
        const text = valueFrom === undefined ? value : valueFrom.fieldRef && downwardApi[valueFrom.fieldRef.fieldPath];
        variables[name] = (text ?? secret).replace(/\$\((\w+)\)/g, (all, other) => variables[other] ?? all);
    }
    return variables;
}

/** Writes the files that the volumes of a pod contain below `root`. `missing(name)` returns the data of a Secret or
 *  ConfigMap that the chart does not create. Absolute paths in the files then begin with `seen`, where the pod finds
 *  `root`. */
function mount(objects, pod, root, missing, seen = root) {
    for (const { name, mountPath } of pod.spec.containers[0].volumeMounts) {
        const volume = pod.spec.volumes.find((volume) => volume.name === name);
        const [kind, wanted] = volume.configMap
            ? ["ConfigMap", volume.configMap.name]
            : ["Secret", volume.secret?.secretName];
        const source = objects.find((object) => object.kind === kind && object.metadata.name === wanted);
        const files = volume.emptyDir
            ? {}
            : volume.projected
              ? { token }
              : (source?.data ?? source?.stringData ?? missing(wanted));
        const items = volume.secret?.items?.map(({ key, path }) => [path, files[key]]);
        mkdirSync(join(root, mountPath), { recursive: true });
        for (const [file, text] of items ?? Object.entries(files))
            writeFileSync(join(root, mountPath, file), text.replaceAll('"/etc/natter/', `"${seen}/etc/natter/`));
    }
}

module.exports = {
    chart,
    downwardApi,
    environment,
    find,
    here,
    manifests,
    mount,
    objectIn,
    parse,
    pods,
    readDocument,
    render,
    sets,
    template,
    valuesIn,
};
