"use strict";
// dashboard: a real Prometheus scrapes the servers of site.js. Afterwards each query of the dashboard runs over the
// whole time, in which nodes have come and gone.

const { Prometheus, panelQueries } = require("../deploy/monitoring/prometheus.js");

const STEP_SECONDS = 5;

// This site does not produce these. tests/deploy/monitoring does.
const ABSENT = /leafnode_rtt|certificate|log_events/;

// These panels must rise above 0 while a row works.
const BUSY = {
    jobs: ["Workers", "Jobs received", "Jobs finished"],
    browsers: ["Stored messages", "Memory of stored messages"],
    instances: ["Healthy instances"],
};
const PROTOCOLS = { nats: "nats", browsers: "http", redis: "redis", mqtt: "mqtt" }; // by row

class Dashboard {
    nodes = []; // Prometheus.start() adds its process

    async start() {
        const targets = [1, 2, 3, 4, 5, 6].flatMap((i) => [
            [`node-${i}`, `10.0.1.${i}:8222`],
            [`daemon-${i}`, `10.0.2.${i}:4161`],
        ]);
        this.begun = Date.now() / 1000;
        this.prometheus = await Prometheus.start(this, Object.fromEntries(targets), `${STEP_SECONDS}s`);
    }

    // Adds its faults to <cell>. <rows> are the names of those that have run.
    async check(cell, rows) {
        const faults = [];
        for (const { title, expr } of panelQueries()) {
            const range = new URLSearchParams({
                query: expr,
                start: this.begun,
                end: Date.now() / 1000,
                step: STEP_SECONDS,
            });
            const { result } = await this.prometheus.get(`query_range?${range}`);
            const busy = result.filter(({ values }) => values.some(([, value]) => value > 0));
            const mayBeEmpty = ABSENT.test(expr) || (/service_\w+_instances/.test(expr) && !rows.includes("instances"));
            if (result.length === 0 && !mayBeEmpty) faults.push(`"${title}" is empty`);
            if (busy.length === 0 && rows.some((row) => BUSY[row]?.includes(title)))
                faults.push(`"${title}" stays at 0`);
            if (title === "Clients by protocol") {
                faults.push(
                    ...rows
                        .filter(
                            (row) => row in PROTOCOLS && !busy.some(({ metric }) => metric.protocol === PROTOCOLS[row]),
                        )
                        .map((row) => `"${title}" lacks ${PROTOCOLS[row]}`),
                );
            }
        }
        cell.traffic["queries of the dashboard"] = panelQueries().length;
        if (faults.length === 0) return;
        cell.broken["wrong panels"] = faults.length;
        cell.examples["wrong panels"] = faults.join(", ");
    }

    end() {
        return this.nodes[0]?.kill();
    }
}

module.exports = { Dashboard };
