// A DNS server on 127.0.0.1 for test_archive. Every name has the IPv4 address 127.0.0.1, and no other record.
const socket = require("node:dgram").createSocket("udp4");
const TYPE_A = 1;
const record = Buffer.from([0xc0, 12, 0, TYPE_A, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1]);

socket.on("message", (query, from) => {
    const nameEnd = query.indexOf(0, 12) + 1;
    const records = query.readUInt16BE(nameEnd) === TYPE_A ? [record] : [];
    const header = Buffer.from([query[0], query[1], 0x81, 0x80, 0, 1, 0, records.length, 0, 0, 0, 0]);
    socket.send(Buffer.concat([header, query.subarray(12, nameEnd + 4), ...records]), from.port, from.address);
});
socket.bind(53, "127.0.0.1", () => console.log("listening"));
