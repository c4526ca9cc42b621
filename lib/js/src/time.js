// time: the clock, timeouts and the backoff.

export const RESPONSE_TIMEOUT_MS = 10_000;
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 15_000;
export const QUICK_RETRIES = 4; // a proxy may choose a dead node several times
const CLOCK_NOISE_MS = 500; // browsers round their clocks, by up to 100 ms

// performance.now() and timers can stand still while a device sleeps. That suits a timeout, but not the age of anything
// at a node. So this clock adds the time by which the wall clock has jumped ahead, and never goes back.
const clock = { offsetMs: Date.now() - performance.now(), sleptMs: 0 };
export function now() {
    const awakeMs = performance.now();
    const jumpMs = Date.now() - awakeMs - clock.offsetMs;
    if (Math.abs(jumpMs) > CLOCK_NOISE_MS) {
        clock.offsetMs += jumpMs;
        clock.sleptMs += Math.max(jumpMs, 0);
    }
    return awakeMs + clock.sleptMs;
}

// The time starts again at <progressAt>(), on the clock of performance.now().
/** @template T @param {T | Promise<T>} promise @param {string} what @returns {Promise<T>} */
export function inTime(promise, what, { progressAt = () => -Infinity } = {}) {
    return new Promise((resolve, reject) => {
        let timer = setTimeout(function check() {
            const leftMs = progressAt() + RESPONSE_TIMEOUT_MS - performance.now();
            if (leftMs > 0) timer = setTimeout(check, leftMs);
            else reject(new Error(`${what} has timed out`));
        }, RESPONSE_TIMEOUT_MS);
        Promise.resolve(promise)
            .then(resolve, reject)
            .finally(() => clearTimeout(timer));
    });
}

/** @param {number} failures */
export function retryMs(failures) {
    const ms = Math.min(RETRY_MS_MIN * 2 ** Math.max(0, failures - QUICK_RETRIES), RETRY_MS_MAX);
    return ms * (0.2 + 0.8 * Math.random());
}
