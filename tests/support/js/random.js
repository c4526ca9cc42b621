"use strict";
// random: random choices that a seed determines.

function newRandom(seed) {
    // mulberry32
    const next = () => {
        seed = (seed + 0x6d2b79f5) | 0;
        let t = Math.imul(seed ^ (seed >>> 15), seed | 1);
        t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
        return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
    };
    const below = (count) => Math.floor(next() * count);
    return {
        below,
        chance: (probability) => next() < probability,
        pick: (list) => list[below(list.length)],
        some: (min, max, make) => [...new Set(Array.from({ length: min + below(max - min + 1) }, make))],
    };
}

module.exports = { newRandom };
