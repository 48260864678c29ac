"""Where a program connects, and how it reports. frameworks.ts sets the variables."""
import os
import subprocess
import sys
import time
from contextlib import contextmanager

HOST = "127.0.0.1"
ENTRY = int(os.environ["ENTRY_PORT"])
OTHER = int(os.environ["OTHER_PORT"])


def url(port):
    return f"redis://{HOST}:{port}/0"


def passed(flow):
    print(f"passed: {flow}", flush=True)


def wait_until(is_so):
    deadline = time.monotonic() + 60
    while not is_so():
        assert time.monotonic() < deadline, "not within a minute"
        time.sleep(0.02)


@contextmanager
def python_process(*words):
    process = subprocess.Popen([sys.executable, *words], stdout=sys.stderr)
    try:
        yield process
    finally:
        process.terminate()
        process.wait()
