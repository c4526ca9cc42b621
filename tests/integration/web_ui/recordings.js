"use strict";
// Records the CLI on a terminal, as animated pictures in docs/images:
//
//     tests/integration/run web_ui/recordings.js
//
// It starts a cluster of its own with traffic, types the commands in tmux, and takes less than a minute. Needs tmux.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");

const { Cluster, pause, until } = require("../../support/harness");
const { draw } = require("./terminal_picture");
const { startScene } = require("./scene");

const FOLDER = path.join(__dirname, "../../../docs/images");
const PROGRAMS = path.dirname(process.env.NATTER_NODE_DEFAULT);
const COLUMNS = 80;
const ROWS = 24;
const FRAME_MS = 200;
const PROMPT = "\\[\\e[32m\\]$\\[\\e[0m\\] ";

const CONFIG = `
    accounts {
      SYS { users: [{ user: admin, password: sesame }] }
      SHOP { users: [{ user: shop, password: sesame }] }
    }
    system_account: SYS, no_auth_user: shop`;

// A terminal with a shell, or with two above each other, and the frames seen there so far. <lowerRows> is the height of
// the second shell.
class Terminal {
    constructor(variables, lowerRows) {
        this.folder = fs.mkdtempSync(path.join(os.tmpdir(), "natter-recording-"));
        this.frames = [];
        this.panes = lowerRows > 0 ? [0, 1] : [0];
        const shell = [
            "env",
            "-i",
            `PATH=${PROGRAMS}:/usr/bin:/bin`,
            "TERM=tmux-256color",
            "LANG=C.UTF-8",
            "HOME=/nonexistent",
            `PS1=${PROMPT}`,
            ...Object.entries(variables).map(([name, value]) => `${name}=${value}`),
            "bash",
            "--norc",
            "--noprofile",
        ];
        this.tmux(
            "-f",
            "/dev/null",
            "new-session",
            "-d",
            "-x",
            String(COLUMNS),
            "-y",
            String(ROWS),
            ...shell,
            ";",
            "set",
            "status",
            "off",
        );
        if (lowerRows > 0) this.tmux("split-window", "-v", "-l", String(lowerRows), ...shell);
    }

    tmux(...args) {
        return execFileSync("tmux", ["-u", "-S", path.join(this.folder, "tmux"), ...args], { encoding: "utf8" });
    }

    // Returns the lines of the screen with their colours.
    look() {
        const screens = this.panes.map((pane) =>
            this.tmux("capture-pane", "-e", "-p", "-t", `:.${pane}`).replace(/\n$/, ""),
        );
        return screens.join(`\n\x1b[0;2m${"─".repeat(COLUMNS)}\x1b[0m\n`).split("\n");
    }

    shows(pattern, pane = 0) {
        return pattern.test(this.tmux("capture-pane", "-p", "-t", `:.${pane}`));
    }
    hasPrompt(pane) {
        return this.shows(/(^|\n)\$\s*$/, pane);
    }
    async sees(pattern, pane) {
        await until(() => this.shows(pattern, pane), `the terminal shows ${pattern}`);
    }

    press(key, pane = 0) {
        this.tmux("send-keys", "-t", `:.${pane}`, key);
    }

    async type(command, pane = 0) {
        await until(() => this.hasPrompt(pane), "the shell is ready");
        this.tmux("send-keys", "-t", `:.${pane}`, "-l", command);
        await this.sees(new RegExp(`\\$ ${command}`), pane);
        this.keep(1200);
        this.press("Enter", pane);
    }

    // Adds the present screen to the recording, for <ms>.
    keep(ms) {
        const lines = this.look();
        const last = this.frames.at(-1);
        if (last?.lines.join("\n") === lines.join("\n")) last.ms += ms;
        else this.frames.push({ lines, ms });
    }

    // Records for <ms>, or until <isDone> returns true.
    async record(ms, isDone = () => false) {
        for (let passed = 0; passed < ms && !isDone(); passed += FRAME_MS) {
            this.keep(FRAME_MS);
            await pause(FRAME_MS);
        }
    }

    end() {
        this.tmux("kill-server");
        fs.rmSync(this.folder, { recursive: true });
    }
}

async function recordTop(terminal) {
    await terminal.type("natter top");
    await terminal.sees(/[1-9]\S* to them/); // the second look at the nodes; the first has no rates
    await terminal.record(4000);
    terminal.press("Right");
    await terminal.record(3000);
    terminal.press("c");
    await terminal.record(4000);
}

async function recordBench(terminal, scene) {
    await scene.end(); // its traffic would take time from the benchmark
    const isDone = () => terminal.panes.every((pane) => terminal.hasPrompt(pane));
    await terminal.type("natter bench sub orders --clients 2 --msgs 20000");
    await terminal.sees(/listening/);
    await terminal.type("natter bench pub orders --rate 5000 --msgs 20000", 1);
    await terminal.record(20_000, isDone);
    terminal.keep(5000);
}

const RECORDINGS = [
    { name: "top", title: "natter top", lowerRows: 0, record: recordTop },
    { name: "bench", title: "natter bench", lowerRows: 9, record: recordBench },
];

(async () => {
    const cluster = new Cluster();
    const scene = await startScene(cluster, { config: CONFIG });
    const variables = { NATS_URL: scene.nodes[0].url, NATS_USER: "admin", NATS_PASSWORD: "sesame" };
    for (const { name, title, lowerRows, record } of RECORDINGS) {
        const terminal = new Terminal(variables, lowerRows);
        try {
            await record(terminal, scene);
        } finally {
            terminal.end();
        }
        const file = path.join(FOLDER, `${name}.svg`);
        fs.writeFileSync(file, draw(terminal.frames, { title, columns: COLUMNS, rows: ROWS }));
        console.log(path.relative(process.cwd(), file));
    }
    await cluster.end();
})();
