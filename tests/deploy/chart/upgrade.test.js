"use strict";
// The chart still renders the values in the Kubernetes guide of 1.1.0.
// changes.test.js checks upgrades of a running release.

const { it } = require("node:test");
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { join } = require("node:path");

const root = join(__dirname, "../../..");
const guide = execFileSync("git", ["-C", root, "show", "3e3cf6985:docs/guides/kubernetes.md"], { encoding: "utf8" });
const examples = [...guide.matchAll(/^```yaml\n(.*?)^```/gms)];

// Without Kubernetes, the chart generates no passwords, so 1.1.0 needed existingSecret too.
function template(values, ...args) {
    const chart = join(root, "deploy/helm/natter");
    const all = ["template", "shop", chart, "--namespace=natter", "--values=-", "--set=existingSecret=passwords"];
    return spawnSync("helm", [...all, ...args], { input: values, encoding: "utf8" });
}

it("finds the values of 1.1.0", () => assert.equal(examples.length, 23));

for (const { 1: values, index } of examples) {
    it(`the values in line ${guide.slice(0, index).split("\n").length} work`, () => {
        let result = template(values);
        if (result.status !== 0) {
            assert.match(result.stderr, /clients have no login/); // 1.1.0 asked for this decision too
            result = template(values, "--set=anonymousClients=true");
        }
        assert.equal(result.status, 0, result.stderr);
        assert.match(result.stdout, /^ {2}node\.conf: /m);
    });
}
