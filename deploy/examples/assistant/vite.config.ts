import { createHmac } from "node:crypto";
import { defineConfig } from "vite";

// A real backend checks the session, takes the user's name from it, and signs with a JWT library.
function signToken(user: string) {
    const claims = { sub: user, exp: Math.floor(Date.now() / 1000) + 600 };
    const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString("base64url");
    const text = `${encode({ alg: "HS256" })}.${encode(claims)}`;
    return `${text}.${createHmac("sha256", process.env.TOKEN_SECRET!).update(text).digest("base64url")}`;
}

export default defineConfig({
    plugins: [
        {
            name: "token",
            configureServer(server) {
                server.middlewares.use("/token", (_, response) => response.end(signToken("ann")));
            },
        },
    ],
});
