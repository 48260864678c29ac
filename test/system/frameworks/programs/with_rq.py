"""The worker imports this module too. `hold` keeps jobs unfinished until its input ends."""
import operator
import sys
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker
from site_of_test import ENTRY, HOST, OTHER, passed, python_process, url, wait_until

connection = Redis(HOST, ENTRY)
queue, urgent = Queue(connection=connection), Queue("high", connection=connection)


def worker():
    return python_process("-m", "rq.cli", "worker", "--with-scheduler", "--url", url(OTHER), "high", "default")


def blocked():
    connection.blpop("release")
    return 1


def run_flows():
    for number in range(3):
        queue.enqueue(operator.add, number, 1)
    assert queue.empty() == 3
    passed("enqueue and empty")

    with worker():
        jobs = [queue.enqueue(operator.add, 1, 2), urgent.enqueue(operator.mul, 2, 3)]
        wait_until(lambda: [job.return_value(refresh=True) for job in jobs] == [3, 6])
        assert len(Worker.all(connection=connection)) == 1
        passed("one worker on two queues")
        first = queue.enqueue_in(timedelta(seconds=0), operator.add, 1, 1)
        second = queue.enqueue(operator.add, 2, 2, depends_on=first)
        wait_until(lambda: second.return_value(refresh=True) == 4)
        passed("scheduled and dependent jobs")
        failing = queue.enqueue(operator.truediv, 1, 0, retry=Retry(max=1))
        wait_until(lambda: failing.id in queue.failed_job_registry)
        passed("retry and the registry of failed jobs")


def hold():
    with worker():
        finished = queue.enqueue(operator.add, 1, 1)
        running = queue.enqueue("with_rq.blocked")
        wait_until(lambda: running.get_status() == "started")
        waiting = urgent.enqueue(operator.add, 1, 2)
        dependent = queue.enqueue(operator.add, 2, 2, depends_on=running)
        scheduled = queue.enqueue_in(timedelta(hours=1), operator.add, 2, 3)
        passed("jobs are finished, running, waiting, dependent and scheduled")
        sys.stdin.read()
        connection.rpush("release", 1)
        queue.scheduled_job_registry.requeue(scheduled.id)
        jobs = [running, finished, waiting, dependent, scheduled]
        wait_until(lambda: [job.return_value(refresh=True) for job in jobs] == [1, 2, 3, 4, 5])


if __name__ == "__main__":
    hold() if sys.argv[1:] == ["hold"] else run_flows()
