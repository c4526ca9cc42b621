// session: two menus of the header: the lookup daemons, and who is logged in.

import { explain, logOut } from './api.js';
import { cluster, logIn, redraw } from './cluster.js';
import { h } from './dom.js';
import { ago, duration, plural, shorten, version } from './format.js';
import { icon, state } from './parts.js';

// The browser opens and closes it.
const menu = (id, button, label, content) => [
    h('button', { type: 'button', popovertarget: id, ...button }, label),
    h('div', { id, key: id, class: 'menu', popover: 'auto' }, content)];

// --- lookup daemons

const WORDS = { connecting: 'connecting', live: 'live', lost: 'no connection', refused: 'login needed' };

const daemonRow = (daemon, i) => h('li', { key: daemon.id },
    h('strong', {}, h('bdi', {}, daemon.name === daemon.id ? daemon.id.slice(0, 8) : daemon.name), i === 0 && h('span', { class: 'muted' }, ' serves this page')),
    state(cluster.connection === 'live' ? daemon.state : 'unknown'),
    h('span', { class: 'muted' }, daemon.state === 'silent' ? `Last heard ${ago(daemon.heard)}`
        : `${plural(daemon.nodes, 'node')} · version ${version(daemon.version)} · up for ${duration((Date.parse(daemon.heard) - Date.parse(daemon.started)) / 1000)}`));

export function daemonsMenu() {
    const { connection, daemons } = cluster;
    const up = daemons.filter((daemon) => daemon.state === 'up').length;
    const isLive = connection === 'live';
    const isShort = isLive && up < daemons.length;
    const shape = isLive && !isShort ? 'ok' : connection === 'connecting' ? 'info' : 'warning';
    return menu('daemons', { class: `connection ${connection}${isShort ? ' short' : ''}`, title: 'Lookup daemons' },
        [icon(shape), WORDS[connection], isLive && daemons.length > 1 && h('span', { class: 'wide-only' }, `· ${isShort ? `${up} of ` : ''}${daemons.length} daemons`)],
        [h('h2', {}, 'Lookup daemons'), h('ul', {}, daemons.map(daemonRow)),
            daemons.length === 1 && h('p', { class: 'muted' }, 'Its nodes know no other lookup daemon.')]);
}

// --- the user

const ROLES = { viewer: 'You may read everything. Changes need an operator.', operator: 'You may also drain and dismiss nodes, publish and listen.' };

let failure = null;

async function run(act) {
    try {
        await act();
        failure = null;
        document.getElementById('user')?.hidePopover();
    } catch (error) {
        failure = explain(error);
    }
    redraw();
}

// Loading the page again removes everything that the user has seen or entered.
async function leave() {
    await logOut();
    location.reload();
}

export function userMenu() {
    const { me } = cluster;
    if (me === null || cluster.connection === 'refused') return null;
    const name = me.logged_in ? me.user || me.role : 'guest';
    return menu('user', { class: 'user', 'aria-label': `User: ${name}` }, [icon('user'), h('bdi', { class: 'wide-only' }, shorten(name, 16))], [
        h('h2', {}, me.logged_in ? [h('bdi', {}, name), h('span', { class: 'muted' }, ` ${me.role}`)] : 'Not logged in'),
        h('p', {}, me.accounts ? `You may read only these accounts: ${me.accounts.join(', ')}.` : me.has_users ? ROLES[me.role] : 'This lookup daemon has no users: everybody may read, and nobody may change anything.'),
        failure !== null && h('p', { class: 'error', role: 'alert' }, failure),
        me.has_users && h('button', { type: 'button', onclick: () => run(me.logged_in ? leave : logIn) }, me.logged_in ? 'Log out' : 'Log in')]);
}
