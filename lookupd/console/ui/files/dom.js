// dom: describes what the page shows, and changes only what differs.
//
//     update(element, [h('p', { class: 'note' }, 'Hello'), nodes.map((node) => h('li', { key: node.id }, node.name))]);
//
// Properties: names that begin with "on" are event handlers, and `style` is an object of CSS properties. `key` finds
// the same element again when a list changes its order. `ref` is called with the element when it is created. Texts are
// never read as HTML.

const SVG = "http://www.w3.org/2000/svg";

export function h(tag, properties, ...children) {
    return {
        tag,
        key: properties?.key,
        properties: properties ?? {},
        children: children.flat(Infinity).filter(isShown),
    };
}

function isShown(child) {
    return child !== null && child !== undefined && child !== false && child !== true;
}

// Makes <vnodes> the children of <parent>. The focus stays on its element, even if that moves.
export function update(parent, ...vnodes) {
    const focused = document.activeElement;
    updateChildren(parent, vnodes.flat(Infinity).filter(isShown));
    if (focused !== document.activeElement && focused.isConnected && parent.contains(focused))
        focused.focus({ preventScroll: true });
}

function updateChildren(parent, vnodes) {
    const keyed = new Map();
    for (let node = parent.firstChild; node !== null; node = node.nextSibling)
        if (node.vnode?.key !== undefined) keyed.set(node.vnode.key, node);
    let next = parent.firstChild;
    for (const vnode of vnodes) {
        let node = vnode.key === undefined ? next : keyed.get(vnode.key);
        if (!fits(node, vnode)) {
            node = create(vnode, parent);
            parent.insertBefore(node, next);
        } else if (node === next) {
            next = next.nextSibling;
        } else {
            parent.insertBefore(node, next);
        }
        change(node, vnode);
    }
    while (next !== null) {
        const after = next.nextSibling;
        next.remove();
        next = after;
    }
}

function fits(node, vnode) {
    if (node === null || node === undefined) return false;
    if (vnode.tag === undefined) return node.nodeType === Node.TEXT_NODE;
    return node.vnode?.tag === vnode.tag && node.vnode.key === vnode.key;
}

function create(vnode, parent) {
    if (vnode.tag === undefined) return document.createTextNode("");
    const isSvg = vnode.tag === "svg" || (parent.namespaceURI === SVG && parent.tagName !== "foreignObject");
    const node = isSvg ? document.createElementNS(SVG, vnode.tag) : document.createElement(vnode.tag);
    node.vnode = { tag: vnode.tag, key: vnode.key, properties: {} };
    vnode.properties.ref?.(node);
    return node;
}

function change(node, vnode) {
    if (vnode.tag === undefined) {
        if (node.data !== String(vnode)) node.data = vnode;
        return;
    }
    const old = node.vnode.properties;
    for (const name in old) if (!(name in vnode.properties)) setProperty(node, name, null, old[name]);
    // The children first: the value of a <select> needs its options.
    updateChildren(node, vnode.children);
    for (const name in vnode.properties) setProperty(node, name, vnode.properties[name], old[name]);
    node.vnode = vnode;
}

function setProperty(node, name, value, old) {
    if (name === "key" || name === "ref") return;
    if (name === "style") {
        for (const key in value) if (value[key] !== old?.[key]) node.style.setProperty(key, value[key]);
    } else if (name.startsWith("on")) {
        node[name] = value;
    } else if (name === "value" && "value" in node) {
        if (node[name] !== value) node[name] = value ?? "";
    } else if (value !== old) {
        if (isShown(value)) node.setAttribute(name, value);
        else if (value === true) node.setAttribute(name, "");
        else node.removeAttribute(name);
    }
}
