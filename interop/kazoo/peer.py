"""Takes locks with kazoo. Reads `take|try|release RECIPE PATH` from stdin and answers each line with `yes` or `no`."""
import sys

from kazoo.client import KazooClient

client = KazooClient(hosts=f"127.0.0.1:{sys.argv[1]}", timeout=30)
client.start(timeout=60)
held = {}

for line in sys.stdin:
    verb, recipe, path = line.split()
    if verb == "release":
        done = held.pop(path).release()
    else:
        if recipe == "unconfigured":
            lock = client.Lock(path)
        else:
            lock = getattr(client, recipe)(path, extra_lock_patterns=["-lock-"])
        done = lock.acquire(blocking=verb == "take")
        if done:
            held[path] = lock
    print("yes" if done else "no", flush=True)
