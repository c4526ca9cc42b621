# python.py NAME URL: a small application with one library or framework for Python. See ../application.js.

import asyncio
import sys
import threading
import time

name, url = sys.argv[1:]


def say(*words):
    sys.stdout.write(" ".join(words) + "\n")
    sys.stdout.flush()


def in_background(function):
    threading.Thread(target=function, daemon=True).start()


def redis_py():
    import redis

    client = redis.Redis.from_url(url, decode_responses=True)
    subscriber = client.pubsub()
    subscriber.subscribe("first")  # listen() ends without a subscription

    def listen():
        while True:
            try:
                subscriber.connection.connect()  # after an error, this also subscribes again
                for event in subscriber.listen():
                    if event["type"] == "subscribe":
                        say("subscribed", event["channel"])
                    else:
                        say("message", event["channel"], event["data"])
            except redis.ConnectionError as error:
                print(error, file=sys.stderr)
                time.sleep(0.1)

    in_background(listen)
    # A pipeline uses MULTI and EXEC.
    return subscriber.subscribe, lambda channel, text: client.pipeline().publish(channel, text).execute()


def django_channels():
    from channels_redis.pubsub import RedisPubSubChannelLayer

    layer = RedisPubSubChannelLayer(hosts=[url])
    loop = asyncio.new_event_loop()
    in_background(loop.run_forever)

    def start(coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, loop)

    async def consume():
        while True:
            event = await layer.receive(consumer)
            say("message", event["group"], event["text"])

    def subscribe(group):
        start(layer.group_add(group, consumer)).result()
        say("subscribed", group)

    consumer = start(layer.new_channel()).result()
    start(consume())
    return subscribe, lambda group, text: start(layer.group_send(group, {"group": group, "text": text})).result()


def python_socketio():
    import socketio
    from socketserver import ThreadingMixIn
    from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

    class Web(ThreadingMixIn, WSGIServer):
        pass

    class Quiet(WSGIRequestHandler):
        def log_message(self, *_):
            pass

    server = socketio.Server(async_mode="threading", client_manager=socketio.RedisManager(url))
    server.on("join", lambda sid, room: server.enter_room(sid, room))
    web = make_server("127.0.0.1", 0, socketio.WSGIApp(server), Web, Quiet)
    in_background(web.serve_forever)

    browser = socketio.Client(request_timeout=45)
    browser.on("news", lambda news: say("message", *news))
    browser.connect(f"http://127.0.0.1:{web.server_port}", transports=["polling"], wait_timeout=45)
    emitter = socketio.RedisManager(url, write_only=True)

    def subscribe(room):
        browser.call("join", room)
        say("subscribed", room)

    return subscribe, lambda room, text: emitter.emit("news", [room, text], room=room)


applications = {"redis-py": redis_py, "Django Channels": django_channels, "python-socketio": python_socketio}
commands = dict(zip(["subscribe", "publish"], applications[name]()))
say("ready")
for line in sys.stdin:
    command, *arguments = line.split()
    try:
        commands[command](*arguments)
    except Exception as error:
        print(repr(error), file=sys.stderr)
