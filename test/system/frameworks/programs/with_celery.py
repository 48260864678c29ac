"""As a module this is the application of the worker. `produce` adds tasks until its input ends, and then checks them.
`hold` keeps tasks unfinished until its input ends."""
import os
import select
import sys

from celery import Celery, chain, chord
from redis import Redis
from site_of_test import ENTRY, HOST, OTHER, passed, python_process, url, wait_until

port = ENTRY if __name__ == "__main__" else OTHER
app = Celery("with_celery", broker=url(port), backend=url(port))


@app.task(name="add")
def add(a, b):
    return a + b


@app.task(name="total")
def total(numbers):
    return sum(numbers)


@app.task(name="second_try", bind=True)
def second_try(self):
    if self.request.retries == 0:
        raise self.retry(countdown=0.1)
    return "done"


@app.task(name="note", ignore_result=True)
def note(number):
    # One write: with PYTHONUNBUFFERED, `print` makes two, and the lines of the two worker processes mix.
    os.write(2, f"done: {number}\n".encode())


@app.task(name="blocked", track_started=True)
def blocked():
    Redis(HOST, port).blpop("release")
    return 1


def run_flows():
    assert [task.get(60) for task in [add.delay(number, 1) for number in range(20)]] == list(range(1, 21))
    passed("tasks and results")
    assert second_try.delay().get(60) == "done"
    assert add.apply_async((1, 1), countdown=0.2, priority=6).get(60) == 2
    passed("retry, countdown and priority")
    assert chain(add.s(1, 2), add.s(3))().get(60) == 6
    assert chord([add.s(number, number) for number in range(5)])(total.s()).get(60) == 20
    passed("chain and chord")
    wait_until(lambda: app.control.ping(timeout=0.5, limit=1))
    passed("remote control")


def produce():
    number = 0
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        number += 1
        try:
            note.delay(number)
            print(f"confirmed: {number}", flush=True)
        except Exception as error:
            print(f"failed: {error!r}", flush=True)
    sys.stdin.readline()
    sys.stdin.read()


def hold():
    connection = Redis(HOST, ENTRY)
    finished = add.delay(1, 1)
    # Not `ready`, which would keep the result in this process.
    wait_until(lambda: connection.exists(app.backend.get_key_for_task(finished.id)))
    running = [blocked.delay(), blocked.delay()]
    wait_until(lambda: all(task.state == "STARTED" for task in running))
    # The worker takes this task and some of the next ones in advance, and records them as unacknowledged.
    scheduled = add.apply_async((2, 2), countdown=0.1)
    waiting = chord([add.s(number, 0) for number in range(20)])(total.s())
    prioritized = add.apply_async((3, 3), priority=6)
    wait_until(lambda: connection.exists("unacked"))
    passed("tasks are finished, running, scheduled and waiting")
    sys.stdin.read()
    connection.rpush("release", 1, 1)
    results = [task.get(60) for task in [finished, *running, scheduled, waiting, prioritized]]
    assert results == [2, 1, 1, 4, 190, 6], results


if __name__ == "__main__":
    with python_process("-m", "celery", "-A", "with_celery", "worker", "--concurrency", "2"):
        {"": run_flows, "produce": produce, "hold": hold}["".join(sys.argv[1:])]()
