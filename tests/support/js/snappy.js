"use strict";
// snappy: decompresses the framing format of Snappy, in which nats-server answers tools that accept it.

// Decompresses one block: after its length, pieces of text and references to earlier ones.
function decodeBlock(block) {
    let at = 0;
    const byte = () => block[at++];
    const number = (bytes) => {
        let n = 0;
        for (let i = 0; i < bytes; i++) n += byte() * 2 ** (8 * i);
        return n;
    };
    const length = () => {
        let n = 0;
        for (let shift = 1; ; shift *= 128) {
            const b = byte();
            n += (b & 127) * shift;
            if (b < 128) return n;
        }
    };
    const out = Buffer.alloc(length());
    for (let end = 0; at < block.length;) {
        const tag = byte();
        const kind = tag & 3;
        if (kind === 0) {
            const size = 1 + (tag >> 2 < 60 ? tag >> 2 : number((tag >> 2) - 59));
            block.copy(out, end, at, at + size);
            at += size;
            end += size;
            continue;
        }
        const size = kind === 1 ? 4 + ((tag >> 2) & 7) : 1 + (tag >> 2);
        const back = kind === 1 ? (tag >> 5) * 256 + byte() : number(kind === 2 ? 2 : 4);
        for (const stop = end + size; end < stop; end++) out[end] = out[end - back]; // the two may overlap
    }
    return out;
}

// Each chunk: its type, its length in three bytes, and a checksum of four bytes if it is compressed (0) or not (1).
function decode(data) {
    const parts = [];
    for (let at = 0; at < data.length;) {
        const size = data.readUIntLE(at + 1, 3);
        const chunk = data.subarray(at + 8, at + 4 + size);
        if (data[at] === 0) parts.push(decodeBlock(chunk));
        else if (data[at] === 1) parts.push(chunk);
        at += 4 + size;
    }
    return Buffer.concat(parts);
}

module.exports = { decode };
