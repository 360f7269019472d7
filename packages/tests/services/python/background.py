"""What a service keeps in its modules, and so shares between its messages: executors and caches."""

from concurrent.futures import Future, ThreadPoolExecutor, wait
from threading import Thread

# By their number of threads.
_executors = {1: ThreadPoolExecutor(1), 2: ThreadPoolExecutor(2)}
_futures = []

# The future of each cache's value. A failed future stays, as in most code that loads something once.
caches = {}


def submit(concurrency, job, *arguments):
    future = _executors[concurrency].submit(job, *arguments)
    _futures.append(future)
    return future


def start_thread(job, *arguments):
    future = Future()

    def run():
        try:
            future.set_result(job(*arguments))
        except BaseException as error:  # noqa: BLE001 - the future keeps it
            future.set_exception(error)

    _futures.append(future)
    Thread(target=run).start()


def settle():
    """Waits for the work that has outlived its handler, so that the judge sees what it writes. Returns the errors of that work."""
    futures = wait(_futures).done
    _futures.clear()
    return [future.exception() for future in futures if future.exception()]
