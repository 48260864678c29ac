"""Writes through redis-py's Sentinel support: one SET for each line of input, and one line of output with its result."""
import sys

from redis import RedisError, Sentinel

sentinels = [("127.0.0.1", int(port)) for port in sys.argv[1:]]
master = Sentinel(sentinels, socket_timeout=10).master_for("mymaster")
for key in sys.stdin:
    try:
        master.set(key.strip(), "value")
        print("OK", flush=True)
    except RedisError as error:
        print(type(error).__name__, flush=True)
