"""A device made with paho 1.6 or 2.x, for ../devices.js. It reads calls and prints events, as one JSON array per line."""

import json
import sys
import warnings

import paho.mqtt.client as mqtt

warnings.simplefilter("ignore", DeprecationWarning)
options = json.loads(sys.argv[1])
is_5 = options["version"] == 5


def report(*event):
    sys.stdout.write(json.dumps(event) + "\n")
    sys.stdout.flush()


def number(code):
    return getattr(code, "value", code)


# paho 2 still has the callbacks of paho 1, on request.
api = [mqtt.CallbackAPIVersion.VERSION1] if hasattr(mqtt, "CallbackAPIVersion") else []
client = mqtt.Client(*api, client_id=options["id"], protocol=options["version"], reconnect_on_failure=False,
                     clean_session=None if is_5 else options["clean"])
client.on_connect = lambda _, __, flags, code, *rest: report("answer", [number(code), bool(flags["session present"])])
client.on_subscribe = lambda _, __, mid, codes, *rest: report("answer", number(codes[0]))
client.on_unsubscribe = client.on_publish = lambda *_: report("answer", None)
client.on_message = lambda _, __, m: report("message", m.topic, m.payload.decode(), bool(m.retain))
client.on_disconnect = lambda *_: report("closed")
if "user" in options:
    client.username_pw_set(options["user"], options["password"])
if "will" in options:
    client.will_set(**options["will"])
client.connect("127.0.0.1", options["port"], options["keepalive"], **({"clean_start": options["clean"]} if is_5 else {}))
client.loop_start()
for line in sys.stdin:
    name, *arguments = json.loads(line)
    getattr(client, name)(*arguments)
