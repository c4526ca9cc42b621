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
    $("#login").onsubmit = (event) => resolve(event.target.username.value);
    $("dialog").oncancel = (event) => event.preventDefault();
    $("dialog").showModal();
}));
const natter = connect({
    token: ({ subjects }) => post(`/token/${me}`, { subjects }),
    onstate: (state) => {
        $("#state").value = state === "live" ? `Logged in as ${me}` : `${state}…`;
    },
});

natter.presence("online.*", { as: `online.${me}` }, (members) => {
    $("#online").replaceChildren(...[...members.keys()].sort().map((subject) => newMember(subject.split(".")[1])));
});
natter.subscribe(`notify.${me}.*`, ({ subject, data, ageMs }) => {
    $("#notifications").prepend(newItem(subject.split(".")[2], data, ageMs));
});

// --- Rooms

let room, subscription;
const answers = new Map(); // subject -> the function that stops watching it

function enterRoom() {
    room = location.hash.slice(1) || "lobby";
    for (const link of $("nav").children) link.ariaCurrent = link.text === room;
    leaveRoom();
    subscription = natter.subscribe(
        `room.${room}.>`,
        {
            last: 1000,
            ongap: () => $("#chat").append(newItem("Note", "Some messages may be missing here.")),
            onrefused() {
                leaveRoom();
                $("#chat").append(newItem("Note", "You are not a member of this room."));
            },
        },
        showMessage,
    );
}

function leaveRoom() {
    subscription?.close();
    for (const stop of answers.values()) stop();
    answers.clear();
    $("#chat").replaceChildren();
}

function showMessage({ subject, data, ageMs }) {
    const sender = subject.split(".")[2];
    if (sender !== "bot") return $("#chat").append(newItem(sender, data, ageMs));

    if (answers.has(data)) return; // the bot sends the subject of its answer, and may repeat it
    const item = $("#chat").appendChild(newItem(sender, "", ageMs));
    const show = (text, state) => {
        Object.assign(item, { className: state, ariaBusy: state === "writing" });
        item.querySelector("p").textContent = text;
    };
    show("", "writing");
    answers.set(data, watchAnswer(natter, data, show));
}

addEventListener("hashchange", enterRoom);
enterRoom();

// --- Moderation. The backend removes the member from the room, and revokes their tokens.

function newMember(name) {
    const item = newItem(name);
    if (me !== "mod" || name === me) return item;
    const button = item.appendChild(document.createElement("button"));
    button.textContent = "Remove";
    button.ariaLabel = button.title = `Remove ${name} from this room`;
    button.onclick = () =>
        post(`/remove/${me}`, { room, member: name }).then(
            () => $("#chat").append(newItem("Note", `You have removed ${name} from this room.`)),
            () => {
                $("#say").error.value = "The removal was not confirmed. Please try again.";
            },
        );
    return item;
}

// --- Sending messages

$("#say").onsubmit = async (event) => {
    event.preventDefault();
    const { text, error } = event.target,
        line = text.value;
    const [, to, rest] = line.match(/^@([a-z0-9]+) (.+)/) ?? [];
    text.value = error.value = "";
    try {
        if (to && to !== "bot") {
            await natter.publish(`notify.${to}.${me}`, rest);
            $("#chat").append(newItem(me, `Only to ${to}: ${rest}`));
        } else {
            await natter.publish(`room.${room}.${me}`, line);
            if (to) await post(`/ask/${room}`);
        }
    } catch ({ status }) {
        text.value ||= line;
        error.value = status === 403 ? "You may not write here." : "The message was not confirmed. Please try again.";
    }
};
