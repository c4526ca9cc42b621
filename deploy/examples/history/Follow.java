// Follows a message history over HTTP, and resumes it after each interruption. See README.md.
//
// Java's standard library has no JSON parser, so this example reads Server-Sent Events, which have the id and the name
// of an event on lines of their own.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;

public class Follow {
    static final int READ_TIMEOUT_MS = 45_000; // a node sends a heartbeat at least every 30 seconds
    static final int BACKOFF_MS_MAX = 30_000;

    final Path tokenFile;
    final String subject;
    String lastId;
    int backoffMs = 1000;

    Follow(Path tokenFile, String subject) {
        this.tokenFile = tokenFile;
        this.subject = subject;
    }

    /** Runs before each connection. Ask your backend or identity provider here. */
    String fetchToken() throws IOException {
        return Files.readString(tokenFile).strip();
    }

    /** Gets an object such as {"subject":"room.7","data":"hello"}, for your JSON library. */
    void onMessage(String json) {
        System.out.println(json);
    }

    /** Messages may be missing, and the next ones may repeat earlier ones. Reload your state here. */
    void onGap() {
        System.out.println("gap");
    }

    /** Handles the events of one connection. It uses HttpURLConnection, because HttpClient has no read timeout. */
    void readStream(String node) throws IOException {
        var url = URI.create(node + "/subscribe?subject=" + URLEncoder.encode(subject, UTF_8)).toURL();
        var connection = (HttpURLConnection) url.openConnection();
        connection.setConnectTimeout(READ_TIMEOUT_MS);
        connection.setReadTimeout(READ_TIMEOUT_MS);
        connection.setRequestProperty("Accept", "text/event-stream");
        connection.setRequestProperty("Authorization", "Bearer " + fetchToken());
        if (lastId != null) connection.setRequestProperty("Last-Event-ID", lastId);
        try {
            int status = connection.getResponseCode();
            if (status == 400 || status == 403) { // the subject is invalid or not permitted
                throw new IllegalArgumentException("refused: status " + status);
            }
            if (status != 200) throw new IOException("status " + status);

            // An event consists of "name: value" lines, and counts only when an empty line has completed it.
            var lines = new BufferedReader(new InputStreamReader(connection.getInputStream(), UTF_8));
            var fields = new HashMap<String, String>();
            for (String line; (line = lines.readLine()) != null; ) {
                String[] field = line.split(": ", 2);
                if (field.length == 2) fields.put(field[0], field[1]);
                if (line.isEmpty()) {
                    if (fields.containsKey("data")) handleEvent(node, fields);
                    fields.clear();
                }
            }
        } finally {
            connection.disconnect();
        }
    }

    void handleEvent(String node, Map<String, String> fields) {
        switch (fields.getOrDefault("event", "message")) {
            case "message" -> onMessage(fields.get("data"));
            case "gap" -> onGap();
            case "live" -> {
                System.err.println("live at " + node);
                backoffMs = 1000;
            }
        }
        lastId = fields.getOrDefault("id", lastId); // control events have ids, too
    }

    void follow(List<String> nodes) throws InterruptedException {
        var random = new Random();
        for (int i = random.nextInt(nodes.size()); ; i = (i + 1) % nodes.size()) {
            try {
                readStream(nodes.get(i));
                System.err.println("disconnected: the stream has ended");
            } catch (IOException error) {
                System.err.println("disconnected: " + error);
            }
            Thread.sleep(random.nextInt(backoffMs)); // jitter, so that a node's clients do not all return at once
            backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX);
        }
    }

    public static void main(String[] args) throws InterruptedException {
        if (args.length < 3) throw new IllegalArgumentException("usage: java Follow.java TOKEN_FILE SUBJECT URL...");
        new Follow(Path.of(args[0]), args[1]).follow(List.of(args).subList(2, args.length));
    }
}
