# sentinel.py LIBRARY PORT...: finds a node through Sentinels, and repeats each message of "asked" on "answered".

import sys
import time

import redis.sentinel

library, *ports = sys.argv[1:]
client = redis.sentinel.Sentinel([("127.0.0.1", int(port)) for port in ports]).master_for("shop", decode_responses=True)

while True:
    try:
        with client.pubsub(ignore_subscribe_messages=True) as subscriber:
            subscriber.subscribe("asked")
            for event in subscriber.listen():
                client.publish("answered", f"{library} {event['data']}")
    except redis.ConnectionError as error:  # redis-py leaves it to the program to try again
        print(repr(error), file=sys.stderr)
        time.sleep(0.1)
