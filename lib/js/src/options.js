// options: checks the arguments that all public functions have in common.

// A misspelled or unsupported option must not go unnoticed: a worker without its queue group would get every job.
/** @param {string} method @param {object | null | undefined} options @param {string[]} known */
export function checkOptions(method, options, known) {
    const unknown = Object.keys(options ?? {}).find((name) => !known.includes(name));
    if (unknown !== undefined) throw new TypeError(`${method}() has no option "${unknown}"; use ${known.join(", ")}`);
}

// Returns no URL for a relative one outside a browser, because server-side rendering also runs connect().
/** @param {string | URL | (string | URL)[]} option */
export function resolveUrls(option) {
    const [addresses, base] = [[option].flat(), globalThis.location?.href];
    if (addresses.length === 0) throw new TypeError("connect() needs at least one url");
    if (!base && addresses.some((address) => !/^[^/]*:/.test(`${address}`))) return [];
    return addresses.map((address) => {
        const url = new URL(address, base);
        if (!url.protocol.startsWith("http")) throw new TypeError("connect() needs the HTTP url of natter");
        if (!url.pathname.endsWith("/")) url.pathname += "/";
        return url;
    });
}
