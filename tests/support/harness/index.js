"use strict";
// harness: everything but cli.js. See README.md.

module.exports = {
    ...require("./wait.js"),
    ...require("./network.js"),
    ...require("./client.js"),
    ...require("./files.js"),
    ...require("./process.js"),
    ...require("./server.js"),
    ...require("./cluster.js"),
};
