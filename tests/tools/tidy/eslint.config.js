"use strict";
// ESLint's recommended rules, also for scripts without an extension. Tests contain functions that run in a browser.

const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
    { files: ["**/!(*.*)"] },
    js.configs.recommended,
    { languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
