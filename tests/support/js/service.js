"use strict";
// Runs a microservice made with the client library until it is killed: node service.js URL

const { connect } = require("nats");

(async () => {
    const nc = await connect({ servers: process.argv[2] });
    const service = await nc.services.add({ name: "adder", version: "1.0.0" });
    service.addEndpoint("sum", (error, message) => {
        message.respond(message.data);
    });
})();
