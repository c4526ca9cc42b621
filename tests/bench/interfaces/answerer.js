"use strict";
// answerer URL SUBJECT PARTS PARTS-PER-SECOND: streams an answer with the node's own natter.js. It is a process of its
// own, because a writer that the readers slow down joins more parts.

const { setTimeout } = require("node:timers/promises");

const [url, subject, parts, partsPerSecond] = process.argv.slice(2);

async function* write() {
    for (let [i, startMs] = [0, performance.now()]; i < parts; i++)
        yield setTimeout(Math.max(0, startMs + (1000 * i) / partsPerSecond - performance.now()), "word ");
}

(async () => {
    const source = await (await fetch(`${url}/natter.js`)).text();
    const { connect, streamAnswer } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
    await streamAnswer(connect({ url }), subject, write());
})();
