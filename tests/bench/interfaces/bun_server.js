// bun_server PORT: publishes the body of each POST to all WebSocket clients. Bun's server is uWebSockets, which has
// no official npm package. It speaks as much NATS as a reader of the benchmark needs.

globalThis.Bun.serve({
    hostname: "127.0.0.1",
    port: Number(process.argv[2]),
    async fetch(request, server) {
        if (request.method === "GET" && server.upgrade(request)) return undefined;
        const body = await request.text();
        server.publish("bench.a", `MSG bench.a 1 ${body.length}\r\n${body}\r\n`);
        return new Response(null, { status: 204 });
    },
    websocket: {
        open: (socket) => socket.subscribe("bench.a"),
        message: (socket) => socket.send("PONG\r\n"),
    },
});
