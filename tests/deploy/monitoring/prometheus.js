"use strict";
// prometheus: a real Prometheus with natter's alerts, made quick for tests.

const fs = require("node:fs");
const path = require("node:path");
const { Process, freePort, until } = require("../../support/harness");

const deploy = path.resolve(__dirname, "../../../deploy/monitoring");
const SCRAPE_INTERVAL = "1s";
const RATE_WINDOW = "20s"; // long enough for several scrapes on a busy machine

// The same rules, but alerts fire after two seconds, and rates look at some seconds only.
function shortened(rules) {
    return rules.replace(/\bfor: \w+/g, "for: 2s").replace(/\[(5|10)m\]/g, `[${RATE_WINDOW}]`);
}

// Returns { title, expr } for each query of the dashboard, with values in place of Grafana's variables.
function panelQueries() {
    const { panels } = JSON.parse(fs.readFileSync(path.join(deploy, "dashboard.json"), "utf8"));
    const fill = (text) =>
        text
            .replaceAll(/\$__(rate_interval|interval|range)/g, RATE_WINDOW)
            .replaceAll(/\$(instance|namespace|cluster)/g, ".*");
    return panels
        .flatMap((panel) => [panel, ...(panel.panels ?? [])]) // rows have panels
        .flatMap(({ title, targets = [] }) => targets.map(({ expr }) => ({ title, expr: fill(expr) })));
}

class Prometheus extends Process {
    // Scrapes <targets>: { name: port or "host:port" }. The name becomes the label "pod", as with a PodMonitor.
    static async start(cluster, targets, interval = SCRAPE_INTERVAL) {
        const prometheus = new Prometheus("prometheus", { ports: [await freePort()] });
        const file = (name) => path.join(prometheus.folder, name);

        cluster.nodes.unshift(prometheus);
        fs.writeFileSync(file("alerts.yaml"), shortened(fs.readFileSync(path.join(deploy, "alerts.yaml"), "utf8")));
        fs.writeFileSync(
            file("prometheus.yaml"),
            JSON.stringify({
                global: { scrape_interval: interval, evaluation_interval: interval },
                rule_files: ["alerts.yaml"],
                scrape_configs: [
                    {
                        job_name: "pods",
                        static_configs: Object.entries(targets).map(([pod, port]) => ({
                            targets: [Number.isInteger(port) ? `127.0.0.1:${port}` : port],
                            labels: { namespace: "shop", pod },
                        })),
                    },
                ],
            }),
        );
        await prometheus.start([
            `--config.file=${file("prometheus.yaml")}`,
            `--storage.tsdb.path=${file("data")}`,
            `--web.listen-address=127.0.0.1:${prometheus.ports[0]}`,
        ]);
        return prometheus.isUp();
    }

    async get(path) {
        const response = await fetch(`http://127.0.0.1:${this.ports[0]}/api/v1/${path}`);
        const answer = await response.json();
        if (answer.status !== "success") throw new Error(`${decodeURIComponent(path)}: ${answer.error}`);
        return answer.data;
    }

    async query(expression) {
        return (await this.get(`query?query=${encodeURIComponent(expression)}`)).result;
    }

    // Returns the alerts that fire now, as "NatterNodeDown a".
    async firing() {
        const { alerts } = await this.get("alerts");
        return alerts
            .filter((alert) => alert.state === "firing")
            .map(({ labels }) => `${labels.alertname} ${labels.pod ?? labels.node}`);
    }

    async fires(alert) {
        await until(async () => (await this.firing()).includes(alert), `${alert} fires`);
    }
}

module.exports = { Prometheus, deploy, panelQueries };
