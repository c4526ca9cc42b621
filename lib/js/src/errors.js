// errors: the errors that the client reports, and those of the application.

/** @typedef {Error & { status?: number, isPlanned?: boolean, isUnconfirmed?: boolean }} Failure */

// Calls the application, whose exceptions must not end the connection. Returns a promise if the callback does.
/** @param {Function | undefined} callback @param {unknown[]} values @returns {Promise<unknown> | void} */
export function call(callback, ...values) {
    try {
        return callback?.(...values)?.then?.(undefined, console.error);
    } catch (error) {
        console.error(error);
    }
}

/** @type {(reason: string, status?: number) => Failure} */
export const errorWith = (reason, status) => Object.assign(new Error(reason), { status });
// The client reconnects without a delay after this error.
/** @type {(reason: string) => Failure} */
export const plannedEnd = (reason) => Object.assign(new Error(reason), { isPlanned: true });
/** @type {(error: Error) => Failure} */
export const unconfirmedError = ({ message }) =>
    Object.assign(new Error(`unconfirmed: ${message}`), { isUnconfirmed: true });

/** @param {Response} response */
export async function errorOf(response) {
    return errorWith((await response.text()).trim() || `status ${response.status}`, response.status);
}
