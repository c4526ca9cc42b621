"use strict";
// Takes a CPU profile of a Go program, as /debug/pprof/profile serves it: a compressed protocol buffer. The numbers of
// the fields are from profile.proto of github.com/google/pprof.

const net = require("node:net");
const { gunzipSync } = require("node:zlib");

function readVarint(input) {
    for (let value = 0, factor = 1; ; factor *= 128) {
        const byte = input.bytes[input.at++];
        value += (byte & 127) * factor;
        if (!(byte & 128)) return value;
    }
}

// Returns a function that lists the values of a field. Profiles have only numbers and strings of bytes.
function readMessage(bytes) {
    const fields = [];
    for (const input = { bytes, at: 0 }; input.at < bytes.length;) {
        const [key, value] = [readVarint(input), readVarint(input)];
        (fields[key >> 3] ??= []).push((key & 7) === 2 ? bytes.subarray(input.at, (input.at += value)) : value);
    }
    return (field) => fields[field] ?? [];
}

// A repeated number may be packed into a string of bytes.
const unpack = (values) =>
    values.flatMap((value) => {
        if (typeof value === "number") return [value];
        const numbers = [];
        for (const input = { bytes: value, at: 0 }; input.at < value.length;) numbers.push(readVarint(input));
        return numbers;
    });

// Returns { count, stack } for each sample. The stack has the names of the functions, separated by blanks.
function readSamples(compressed) {
    const profile = readMessage(gunzipSync(compressed));
    const byId = (field, convert) =>
        new Map(
            profile(field)
                .map(readMessage)
                .map((item) => [item(1)[0], convert(item)]),
        );
    const functions = byId(5, (item) => String(profile(6)[item(2)[0]]));
    const locations = byId(4, (item) =>
        item(4)
            .map((line) => functions.get(readMessage(line)(1)[0]))
            .join(" "),
    );
    return profile(2)
        .map(readMessage)
        .map((sample) => ({
            count: unpack(sample(2))[0],
            stack: unpack(sample(1))
                .map((id) => locations.get(id))
                .join(" "),
        }));
}

// Starts a profile of the program with this port. Returns a function that ends it, and returns the samples. Go ends a
// profile early when the client closes its half of the connection.
function startProfile(port) {
    const socket = net.connect(port, "127.0.0.1");
    const pieces = socket.toArray();
    pieces.catch(() => {}); // the returned function reports it
    socket.write("GET /debug/pprof/profile?seconds=600 HTTP/1.0\r\n\r\n");
    return async () => {
        socket.end();
        const response = Buffer.concat(await pieces);
        return readSamples(response.subarray(response.indexOf("\r\n\r\n") + 4));
    };
}

module.exports = { startProfile };
