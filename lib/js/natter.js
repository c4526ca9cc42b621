// natter.js: subscriptions, presence and publishing, for browsers and Node.js.
//
// docs/reference/javascript-client.md has the API and its guarantees, and docs/reference/protocol.md the protocol.

export { streamAnswer, watchAnswer } from "./src/answers.js";
export { connect } from "./src/client.js";
