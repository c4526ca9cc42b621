"use strict";
// The chart still renders the values in the Kubernetes guide of 1.0.0, or the changelog names their upgrade step.
// changes.test.js checks upgrades of a running release.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { readFileSync } = require("node:fs");
const { join } = require("node:path");

const root = join(__dirname, "../../..");
const guide = execFileSync("git", ["-C", root, "show", "cd896f62:docs/guides/kubernetes.md"], { encoding: "utf8" });
const changelog = readFileSync(join(root, "CHANGELOG.md"), "utf8").replace(/\s+/g, " ");
const examples = [...guide.matchAll(/^```yaml\n(.*?)^```/gms)];

// Without Kubernetes, the chart generates no passwords, so 1.0.0 needed existingSecret too.
function template(values, ...args) {
    const chart = join(root, "deploy/helm/natter");
    const all = ["template", "shop", chart, "--namespace=natter", "--values=-", "--set=existingSecret=passwords"];
    return spawnSync("helm", [...all, ...args], { input: values, encoding: "utf8" });
}

it("finds the values of 1.0.0", () => assert.equal(examples.length, 25));

for (const { 1: values, index } of examples) {
    it(`the values in line ${guide.slice(0, index).split("\n").length} work, or have their step in the changelog`, () => {
        let result = template(values);
        if (result.status !== 0) {
            assert.match(result.stderr, /clients have no login/);
            assert.ok(changelog.includes("a release without a login needs `anonymousClients: true`"));
            result = template(values, "--set=anonymousClients=true");
        }
        assert.equal(result.status, 0, result.stderr);
        assert.match(result.stdout, /^ {2}node\.conf: /m);
    });
}
