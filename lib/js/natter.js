// natter.js: subscriptions, presence and publishing, for browsers and Node.js.
//
// docs/reference/javascript-client.md has the API and its guarantees, and docs/reference/protocol.md the protocol.

export { watchAnswer } from "./src/answer_reader.js";
export { stopAnswer, streamAnswer } from "./src/answer_writer.js";
export { connect } from "./src/client.js";
export { encodeClaim } from "./src/protocol.js";
