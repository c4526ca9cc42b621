"use strict";
// terminal_picture: draws the frames of a terminal as an animated SVG, without scripts.
//
//     draw([{ lines: ['\x1b[1mbold\x1b[0m'], ms: 1000 }], { title, columns: 80, rows: 24 })
//
// Lines contain text and SGR sequences, as `tmux capture-pane -e` prints them. Viewers that prefer no motion see the
// last frame.

const CELL_WIDTH = 8.4;
const CELL_HEIGHT = 18;
const MARGIN = 14;
const COLOURS = ["black", "red", "green", "yellow", "blue", "magenta", "cyan", "white"];

const STYLE = `
svg{--back:#fff;--text:#1f2328;--line:#d0d7de;--black:#57606a;--red:#cf222e;--green:#116329;--yellow:#7d4e00;--blue:#0969da;--magenta:#8250df;--cyan:#1b7c83;--white:#57606a}
@media(prefers-color-scheme:dark){svg{--back:#0d1117;--text:#e6edf3;--line:#30363d;--black:#8b949e;--red:#ff7b72;--green:#3fb950;--yellow:#d29922;--blue:#58a6ff;--magenta:#bc8cff;--cyan:#39c5cf;--white:#b1bac4}}
text{font:14px ui-monospace,SFMono-Regular,Menlo,Consolas,"DejaVu Sans Mono","Liberation Mono",monospace;fill:var(--text);white-space:pre}
.bold{font-weight:bold}.dim{opacity:.65}.reverse{fill:var(--back)}.bar{fill:var(--text)}
${COLOURS.map((name) => `.${name}{fill:var(--${name})}`).join("")}
g{visibility:hidden}g:last-of-type{visibility:visible}
@media(prefers-reduced-motion:reduce){g{animation:none!important}}`;

const escape = (text) => text.replace(/[&<>]/g, (sign) => `&#${sign.charCodeAt(0)};`);
const round = (number) => String(Number(number.toFixed(2)));

// Changes <style> as one SGR sequence says.
function applyCodes(style, codes) {
    for (const code of codes.split(";").map(Number)) {
        if (code === 0) Object.assign(style, { bold: false, dim: false, reverse: false, colour: null });
        else if (code === 1) style.bold = true;
        else if (code === 2) style.dim = true;
        else if (code === 7) style.reverse = true;
        else if (code === 22) style.bold = style.dim = false;
        else if (code === 27) style.reverse = false;
        else if (code === 39) style.colour = null;
        else if (code === 49)
            continue; // the usual background
        else if (code >= 30 && code <= 37) style.colour = COLOURS[code - 30];
        else if (code >= 90 && code <= 97) style.colour = COLOURS[code - 90];
        else throw new Error(`unknown SGR code ${code}`);
    }
}

// Splits a line into pieces of one style each: [{ text, start, classes, isReverse }].
function split(line, style) {
    const pieces = [];
    let start = 0;
    for (const [, codes, text] of line.matchAll(/\x1b\[([\d;]*)m|([^\x1b]+)/g)) {
        if (text === undefined) {
            applyCodes(style, codes);
            continue;
        }
        const classes = [style.bold && "bold", style.dim && "dim", style.reverse ? "reverse" : style.colour]
            .filter(Boolean)
            .join(" ");
        pieces.push({ text, start, classes, isReverse: style.reverse });
        start += [...text].length;
    }
    return pieces;
}

function drawLine(line, row, style) {
    const pieces = split(line, style);
    const top = MARGIN + row * CELL_HEIGHT;
    const bars = pieces
        .filter((piece) => piece.isReverse)
        .map(
            ({ text, start }) =>
                `<rect class="bar" x="${round(MARGIN + start * CELL_WIDTH)}" y="${top}" width="${round([...text].length * CELL_WIDTH)}" height="${CELL_HEIGHT}"/>`,
        );
    const texts = pieces
        .filter((piece) => piece.text.trim() !== "")
        .map(({ text, start, classes }) => {
            const trimmed = text.trimEnd();
            const x = round(MARGIN + start * CELL_WIDTH);
            const width = round([...trimmed].length * CELL_WIDTH); // the same columns with any font
            return `<text${classes && ` class="${classes}"`} x="${x}" y="${top + 13}" textLength="${width}">${escape(trimmed)}</text>`;
        });
    return [...bars, ...texts].join("");
}

function drawFrame({ lines }, animation) {
    const style = {};
    applyCodes(style, "0");
    return `<g style="animation:${animation}">${lines.map((line, row) => drawLine(line, row, style)).join("")}</g>`;
}

function draw(frames, { title, columns, rows }) {
    const width = Math.ceil(columns * CELL_WIDTH + 2 * MARGIN);
    const height = rows * CELL_HEIGHT + 2 * MARGIN;
    const total = frames.reduce((sum, { ms }) => sum + ms, 0);
    const keyframes = [];
    const groups = [];
    let start = 0;
    frames.forEach((frame, i) => {
        const percent = (ms) => `${round((ms / total) * 100)}%`;
        const end = start + frame.ms;
        keyframes.push(
            `@keyframes f${i}{0%{visibility:${i === 0 ? "visible" : "hidden"}}` +
                `${i === 0 ? "" : `${percent(start)}{visibility:visible}`}${percent(end)}{visibility:${end === total ? "visible" : "hidden"}}}`,
        );
        groups.push(drawFrame(frame, `f${i} ${total}ms step-end infinite`));
        start = end;
    });
    return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img">
<title>${escape(title)}</title>
<style>${STYLE}
${keyframes.join("\n")}
</style>
<rect x=".5" y=".5" width="${width - 1}" height="${height - 1}" rx="8" style="fill:var(--back);stroke:var(--line)"/>
${groups.join("\n")}
</svg>
`;
}

module.exports = { draw };
