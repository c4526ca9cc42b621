import { connect, watchAnswer } from "/natter.js";

const $ = (selector) => document.querySelector(selector);
const clock = new Intl.DateTimeFormat([], { timeStyle: "short" });

async function post(path, body = {}) {
    const response = await fetch(path, { method: "POST", body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.text();
}

function newItem(name, text = "", ageMs = 0) {
    const item = $("template").content.firstChild.cloneNode(true);
    item.dataset.initial = name[0];
    item.style.setProperty(
        "--hue",
        [...name].reduce((hue, letter) => (hue * 47 + letter.charCodeAt()) % 360, 0),
    );
    item.querySelector("b").textContent = name;
    item.querySelector("time").textContent = clock.format(Date.now() - ageMs);
    item.querySelector("p").textContent = text; // as text, never as HTML
    return item;
}

// --- Log in. The client fetches a new token whenever it needs one, for example to enter another room.

const me = (sessionStorage.username ??= await new Promise((resolve) => {
    const dialog = $("dialog"); // Escape closes it too, which a page cannot always prevent
    dialog.onclose = () => (dialog.returnValue ? resolve($("#login").username.value) : dialog.showModal());
    dialog.showModal();
}));
const natter = connect({
    token: ({ subjects }) => post(`/token/${me}`, { subjects }),
    onstate: (state) => {
        $("#state").value = state === "live" ? `Logged in as ${me}` : `${state}…`;
    },
});

natter.count("online.*", (count) => {
    $("#count").textContent = `${count.toLocaleString()} online`; // a large site would show only this, and no list
});
natter.presence("online.*", { as: `online.${me}` }, (members) => {
    // The items of the other members stay in place, so that a button keeps the focus.
    for (const item of [...$("#online").children]) if (!members.has(item.id)) item.remove();
    let next = $("#online").firstChild;
    for (const id of [...members.keys()].sort()) {
        if (next?.id === id) next = next.nextSibling;
        else $("#online").insertBefore(Object.assign(newMember(id.split(".")[1]), { id }), next);
    }
});

function showNote(list, item) {
    item.querySelector("time").append(" · private");
    list.prepend(item);
    requestAnimationFrame(() => (list.scrollTop = 0)); // at once, it would force a layout for each note
}
natter.subscribe(`notify.${me}.*`, ({ subject, data, ageMs }) => {
    showNote($("#notifications"), newItem(subject.split(".")[2], data, ageMs));
});
natter.subscribe(`notify.*.${me}`, ({ subject, data, headers, ageMs }) => {
    markSent(headers);
    showNote($("#sent"), newItem(`To ${subject.split(".")[1]}`, data, ageMs));
});

// --- Rooms

const PAGE = 50; // messages
const ENDS = {
    beginning: "This is the beginning of the room.",
    trimmed: "Older messages are no longer stored.",
    unknown: "No older messages are stored.",
};
let room, subscription;
let oldest; // the id of the oldest message on the page
const answers = new Map(); // subject -> the function that stops watching it
const drafts = new Map(); // room -> the text in its message field

function enterRoom() {
    const { text, error } = $("#say");
    drafts.set(room, text.value);
    room = location.hash.slice(1) || "lobby";
    text.value = drafts.get(room) ?? "";
    error.value = "";
    for (const link of $("nav").children) link.ariaCurrent = link.text === room;
    for (const item of document.querySelectorAll("#unsent [data-room]")) item.hidden = item.dataset.room !== room;
    leaveRoom();
    $("main").scrollTop = 0; // the end of the reversed column
    let count = 0;
    let isLive = false;
    subscription = natter.subscribe(
        `room.${room}.>`,
        {
            last: PAGE,
            onlive: () => (isLive = true),
            ongap: () => $("#chat").append(newItem("Note", "Some messages may be missing here.")),
            onincomplete: () => $("#chat").append(newItem("Note", "Some of the messages above were removed.")),
            onrefused() {
                leaveRoom();
                $("#chat").append(newItem("Note", "You are not a member of this room."));
            },
        },
        (message) => {
            oldest ??= message.id;
            if (!isLive && ++count === PAGE) $("#older").hidden = false;
            $("#chat").append(...itemsOf(message));
        },
    );
}

function leaveRoom() {
    subscription?.close();
    subscription = oldest = undefined;
    for (const stop of answers.values()) stop();
    answers.clear();
    $("#chat").replaceChildren();
    $("#older").hidden = true;
}

// Returns one item for the list, or none.
function itemsOf({ subject, data, headers, ageMs }) {
    const sender = subject.split(".")[2];
    if (sender === me) markSent(headers);
    if (sender !== "bot") return [newItem(sender, data, ageMs)];

    if (answers.has(data)) return []; // the bot sends the subject of its answer, and may repeat it
    const item = newItem(sender, "", ageMs);
    const show = (text, state) => {
        Object.assign(item, { className: state, ariaBusy: state === "writing" });
        item.querySelector("p").textContent = text;
    };
    show("", "writing");
    answers.set(data, watchAnswer(natter, data, show));
    return [item];
}

$("#older").onclick = async () => {
    const [asker, before] = [subscription, oldest];
    const page = await natter.history(`room.${room}.>`, { before, limit: PAGE }).catch(() => null);
    if (asker !== subscription || before !== oldest) return; // another room, or a double click
    $("#say").error.value = page ? "" : "Older messages cannot be loaded. Please try again.";
    if (!page) return;
    oldest = page.before;
    $("#older").hidden = !page.before;
    $("#chat").prepend(...page.messages.flatMap(itemsOf));
    if (page.incomplete) $("#chat").prepend(newItem("Note", "Some of the messages below were removed."));
    if (page.end) $("#chat").prepend(newItem("Note", ENDS[page.end]));
};

// Browsers round scrollTop, so the end is not always at 0. See .at-end in chat.css.
$("main").onscroll = () => $("main").classList.toggle("at-end", $("main").scrollTop > -10);

// The Tab key skips the button while it is out of view, because focusing it would scroll the room to its top.
new IntersectionObserver((changes) => {
    $("#older").tabIndex = changes.at(-1).isIntersecting ? 0 : -1;
}).observe($("#older"));

addEventListener("hashchange", enterRoom);
enterRoom();

// --- Moderation. The backend removes the member from the room, and revokes their tokens.

function newMember(name) {
    const item = newItem(name);
    if (me !== "mod" || name === me) return item;
    const button = item.appendChild(document.createElement("button"));
    button.textContent = "Remove";
    button.ariaLabel = button.title = `Remove ${name} from this room`;
    button.onclick = async () => {
        const from = room; // the user may be in another room when the backend answers
        try {
            await post(`/remove/${me}`, { room: from, member: name });
            $("#chat").append(newItem("Note", `You have removed ${name} from #${from}.`));
        } catch {
            $("#say").error.value = `The removal of ${name} from #${from} was not confirmed. Please try again.`;
        }
    };
    return item;
}

// --- Sending messages

const REFUSALS = {
    400: "The message is invalid.",
    403: "You may not write there.",
    413: "The message is too long: the limit is 4 kB.", // max_payload in node.conf
};
let sending = Promise.resolve(); // each message waits for the one before

// A message that comes back has arrived, even if its confirmation was lost.
function markSent(headers) {
    document.getElementById(headers["Nats-Msg-Id"])?.remove();
}

// Repeats a message until it has arrived or is refused. The nodes recognize a repetition by its id.
async function send(item, subject, text) {
    while (item.isConnected) {
        try {
            await natter.publish(subject, text, { id: item.id });
            item.remove();
        } catch (error) {
            if (error.status in REFUSALS) throw error;
            await new Promise((resolve) => setTimeout(resolve, 1000));
        }
    }
}

$("#say").onsubmit = (event) => {
    event.preventDefault();
    const { text, error } = event.target;
    const line = text.value.trim();
    const plain = line.replace(/^[\s\p{Cf}]*[@＠﹫]/u, "@"); // keyboards add invisible marks, or have a wide @
    const [, name, note] = plain.match(/^@([a-z0-9]{1,20})[,:]?\s+(.+)/is) ?? [];
    const to = name?.toLowerCase();
    if (plain.startsWith("@") && !to) {
        error.value = "Not sent. Write a private note like this: @bob hello"; // it must never reach the room
        return;
    }
    text.value = error.value = "";
    if (line === "") return;
    for (const refused of document.querySelectorAll(".refused:not([hidden])")) refused.remove();
    const isNote = to && to !== "bot";
    const from = room; // the user may be in another room when the node answers
    const item = $("#unsent").appendChild(newItem(me, line));
    item.id = `message-${Math.random().toString(36).slice(2)}`;
    if (!isNote) item.dataset.room = from;
    item.querySelector("time").textContent = "not sent yet";
    $("main").scrollTop = 0;

    const [subject, data] = isNote ? [`notify.${to}.${me}`, note] : [`room.${from}.${me}`, line];
    sending = sending.then(async () => {
        try {
            await send(item, subject, data);
        } catch ({ status }) {
            item.className = "refused";
            item.querySelector("time").textContent = "not sent";
            if (!item.hidden) text.value ||= line;
            error.value = `Not sent to ${isNote ? `@${to}` : `#${from}`}. ${REFUSALS[status]}`;
            return;
        }
        if (to !== "bot") return;
        post(`/ask/${from}`).catch(() => (error.value = `The bot cannot be reached. Please ask again in #${from}.`));
    });
};
