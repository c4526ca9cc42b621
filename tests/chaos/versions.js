'use strict';
// versions: the events of `tests/chaos/run --from COMMIT`. Each is judged like the column `update`.

const folder = process.env.NATTER_OLDER;
const OLDER = { bin: `${folder}/build/release/bin`, chart: `${folder}/deploy/helm/natter` };

const updateTo = (version) => async (site) => {
    await site.useVersion(version);
    await site.update();
};

module.exports = {
    upgrade: { title: 'an update from the older version', column: 'update', firstVersion: OLDER, event: updateTo() },
    rollback: { title: 'an update back to the older version', column: 'update', event: updateTo(OLDER) },
};
