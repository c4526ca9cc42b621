"use strict";
// versions: the events of `tests/chaos/run --from COMMIT`. Each is judged like the column `upgrade`.

const directory = process.env.NATTER_OLDER;
const OLDER = { bin: `${directory}/build/release/bin`, chart: `${directory}/deploy/helm/natter` };

const switchTo = (version) => async (site) => {
    await site.useVersion(version);
    await site.upgrade();
};

module.exports = {
    from_older: {
        title: "an upgrade from the older version",
        column: "upgrade",
        firstVersion: OLDER,
        event: switchTo(),
    },
    to_older: { title: "a rollback to the older version", column: "upgrade", event: switchTo(OLDER) },
};
