"""Follows a message history over HTTP, and resumes it after each interruption. See README.md.

Usage: python3 follow.py TOKEN_FILE SUBJECT URL...
"""
import base64
import http.client
import itertools
import json
import pathlib
import random
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

READ_TIMEOUT_SECONDS = 45  # a node sends a heartbeat at least every 30 seconds
BACKOFF_SECONDS_MAX = 30


def fetch_token():
    """Runs before each connection. Ask your backend or identity provider here."""
    return pathlib.Path(sys.argv[1]).read_text().strip()


def on_message(subject, payload):
    print(subject, payload.decode(errors="replace"), flush=True)


def on_gap():
    """Messages may be missing, and the next ones may repeat earlier ones. Reload your state here."""
    print("gap", flush=True)


def read_stream(url, subject, last_id):
    """Yields the events of one connection, which sends a JSON object per line."""
    headers = {"Authorization": "Bearer " + fetch_token()}
    if last_id:
        headers["Last-Event-ID"] = last_id
    request = urllib.request.Request(f"{url}/subscribe?subject={urllib.parse.quote(subject)}", headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=READ_TIMEOUT_SECONDS) as stream:
            for line in stream:
                if line.endswith(b"\n"):  # otherwise the connection broke within this line
                    yield json.loads(line)
    except urllib.error.HTTPError as error:
        if error.code in (400, 403):  # the subject is invalid or not permitted
            sys.exit(f"refused: {error}")
        raise


def follow(subject, urls):
    """Yields the events of one connection after another."""
    last_id = None
    backoff = 1
    for url in itertools.cycle(random.sample(urls, len(urls))):
        try:
            for event in read_stream(url, subject, last_id):
                yield event
                last_id = event.get("id", last_id)  # control events have ids, too
                if event.get("event") == "live":
                    print("live at", url, file=sys.stderr)
                    backoff = 1
            print("disconnected: the stream has ended", file=sys.stderr)
        except (OSError, ValueError, http.client.HTTPException) as error:
            print("disconnected:", error, file=sys.stderr)
        time.sleep(random.uniform(0, backoff))  # jitter, so that a node's clients do not all return at once
        backoff = min(2 * backoff, BACKOFF_SECONDS_MAX)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    for event in follow(sys.argv[2], sys.argv[3:]):
        if "event" not in event:
            payload = base64.b64decode(event["base64"]) if "base64" in event else event["data"].encode()
            on_message(event["subject"], payload)
        elif event["event"] == "gap":
            on_gap()
