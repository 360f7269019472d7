"""With `join`, the threads and jobs of one message never work in the transaction of another."""

# ruff: noqa: B023 - each handler runs within its turn of the loop

import multiprocessing
import queue
import threading
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from functools import cache
from unittest import mock

import psycopg
import psycopg2.pool
import psycopg_pool
from python import still_clock
from python.existing import Existing, create_inbox, put, run, save, taken
from python.inbox_clients import Django
from python.test_python import Permanent
from sqlalchemy import select
from sqlalchemy.orm import Session
from support import record
from support.waiting import SECONDS_MAX, wait_until

OPEN_TRANSACTIONS = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in transaction%'"


def value_of(connection, sql):
    cursor = connection.cursor()
    cursor.execute(sql)
    return cursor.fetchone()[0]


def read(db, sql="SELECT 7"):
    with taken(db) as connection:
        value = value_of(connection, sql)
        connection.commit()
        return value


class Worker:
    """A daemon thread that runs the jobs of a queue. The inbox does not wait for it."""

    def __init__(self):
        self.jobs = queue.Queue()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            job, result = self.jobs.get()
            try:
                result.set_result(job())
            except Exception as error:  # noqa: BLE001 - the caller gets it
                result.set_exception(error)

    def call(self, job):
        self.jobs.put((job, result := Future()))
        return result.result(SECONDS_MAX)


class Threads(Existing):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.connection.execute("CREATE FUNCTION put(text) RETURNS void LANGUAGE sql AS 'INSERT INTO effect VALUES ($1)'")

    def executor(self):
        executor = ThreadPoolExecutor(1)
        self.addCleanup(executor.shutdown)
        return executor

    def worker_of_a_failed_message(self, db, first_job=lambda: None):
        workers = []

        def handler(message):
            workers.append(Worker())
            workers[0].call(first_job)
            raise ValueError

        self.assert_failed(self.handle(db, handler, join=True, logger=mock.Mock()), "ValueError")
        return workers[0]

    @still_clock.standing_still()
    def test_a_job_that_outlives_a_failed_handler_is_rolled_back_with_it(self):
        def job(has_raised, id):
            has_raised.wait(SECONDS_MAX)
            for number in range(3):
                save(db, f"{id}{number}")

        def handler(message):
            jobs.append(executor.submit(job, has_raised := threading.Event(), message.body))
            try:
                return 1 / message.body
            finally:
                has_raised.set()

        executor = self.executor()
        for db in self.clients():
            jobs = []
            seen = self.handle(db, handler, record("0"), record("1"), join=True)
            self.assertEqual((seen.outcomes, seen.rows, seen.warnings), (["failed", "processed"], ["10", "11", "12"], []))
            self.assertEqual([job.exception() for job in jobs], [None, None])

    @still_clock.standing_still()
    def test_the_commit_waits_for_the_jobs_that_a_job_starts(self):
        def job(letters):
            save(engine, letters[0])
            if letters[1:]:
                executor.submit(job, letters[1:])

        executor = self.executor()
        engine = self.engine()
        self.assert_stored(self.handle(engine, lambda _: executor.submit(job, "abcdef") and None, seconds=60, join=True), "abcdef")

    def test_a_job_that_keeps_reading_does_not_hold_back_the_commit(self):
        def wait_for_the_commit():
            while not self.database.one("SELECT count(*) FROM effect") and not has_answered.wait(0.02):
                with suppress(Exception):
                    read(engine)

        def handler(message):
            save(engine, "a")
            executor.submit(wait_for_the_commit)

        executor = self.executor()
        engine = self.engine()
        has_answered = threading.Event()
        self.addCleanup(has_answered.set)
        self.assertEqual(self.handle(engine, handler, seconds=60, join=True).outcomes, ["processed"])

    @still_clock.standing_still()
    def test_the_waits_for_failed_messages_leave_time_for_the_others(self):
        """The last message needs half of the handlers' time. The batch is this large so that the server's real timeouts are long."""

        def handler(message):
            if message.body < 80:
                executor.submit(has_answered.wait)
                raise Permanent("no currency")
            still_clock.sleep(14.5)
            save(engine, "a")

        executor = self.executor()
        engine = self.engine()
        has_answered = threading.Event()
        self.addCleanup(has_answered.set)
        with mock.patch("lambda_inbox._core.ground.threads.time", sleep=lambda _: still_clock.advance(0.05)):
            seen = self.handle(engine, handler, *(record(str(number)) for number in range(81)), seconds=30, join=True)
        self.assertEqual(seen.outcomes, ["poison"] * 80 + ["processed"])

    def test_the_wait_is_bounded_and_a_late_job_can_still_fill_a_cache(self):
        def load():
            may_load.wait(SECONDS_MAX)
            with Session(engine) as session:
                return session.scalar(select(7))

        @cache
        def rate():
            return executor.submit(load)

        def handler(message):
            if not message.body:
                rate()
                raise Permanent("no currency")
            may_load.set()
            save(engine, rate().result())

        executor = self.executor()
        engine = self.engine()
        may_load = threading.Event()
        seen = self.handle(engine, handler, record("0"), record("1"), join=True)
        self.assertEqual((seen.outcomes, seen.rows, seen.warnings), (["poison", "processed"], ["7"], []))

    def test_a_job_can_still_read_after_an_error_that_fails_its_message(self):
        def handler(message):
            save(db, "a")
            with suppress(Exception):
                read(db, "VACUUM effect")
            for sql in "SELECT put('b')", "SELECT 1 / 0", "SELECT count(*) FROM effect":
                jobs.append(executor.submit(read, db, sql))
            wait(jobs)

        executor = self.executor()
        for db in *self.pools(), *self.engines(pool_size=1, max_overflow=0):
            jobs = []
            self.assert_failed(self.handle(db, handler, join=True), "needs a transaction of its own")
            self.assertEqual([type(job.exception()).__name__ for job in jobs[:2]], ["BoundaryViolation", "DivisionByZero"])
            self.assertEqual(jobs[2].result(), 0)

    def test_a_failed_message_may_read_but_not_write(self):
        autocommit = psycopg_pool.ConnectionPool(self.database.url, min_size=2, kwargs={"autocommit": True}, open=True)
        self.addCleanup(autocommit.close)
        for db in *self.clients(), autocommit:
            with self.subTest(db=db):
                worker = self.worker_of_a_failed_message(db)
                self.assertEqual(worker.call(lambda: read(db)), 7)
                for write in put("a"), "SELECT put('a')":
                    with self.assertRaisesRegex(Exception, "a write was refused"):
                        worker.call(lambda: read(db, write))
                self.assertEqual((self.take_rows(), self.database.one(OPEN_TRANSACTIONS)), ([], 0))
                self.assert_stored(self.handle(db, lambda _: save(db, "b"), join=True), "b")

    def test_a_deferrable_default_does_not_make_a_failed_messages_read_wait(self):
        alter = f"ALTER DATABASE {self.database.name}"
        self.addCleanup(self.database.connection.execute, f"{alter} RESET ALL")
        self.database.connection.execute(f"{alter} SET default_transaction_isolation = serializable")
        self.database.connection.execute(f"{alter} SET default_transaction_deferrable = on")
        django = Django(self.database.url, 1).db
        django.close()
        self.addCleanup(django.close)
        with psycopg.connect(self.database.url) as unrelated:
            unrelated.execute("SELECT 1")
            for db in self.pools():
                self.assertEqual(self.worker_of_a_failed_message(db).call(lambda: read(db)), 7)
            worker = self.worker_of_a_failed_message(django)
            self.addCleanup(worker.call, lambda: django.close())
            self.assertEqual(worker.call(lambda: value_of(django, "SELECT 7")), 7)

    def test_a_failed_message_of_django_may_read_but_not_write(self):
        connection = Django(self.database.url, 1).db
        self.addCleanup(connection.close)
        worker = self.worker_of_a_failed_message(connection)
        self.addCleanup(worker.call, lambda: connection.close())
        self.assertEqual(worker.call(lambda: value_of(connection, "SELECT 7")), 7)
        self.assertRaisesRegex(Exception, "a write was refused", worker.call, lambda: value_of(connection, "SELECT put('a')"))
        self.assertEqual(self.take_rows(), [])

    def test_a_connection_of_a_failed_message_goes_on_reading_unless_it_would_lose_a_setting(self):
        for pool in self.pools():
            kept = cache(lambda: pool.getconn())
            worker = self.worker_of_a_failed_message(pool, lambda: run(kept(), "SELECT 1"))
            self.assertEqual(worker.call(lambda: value_of(kept(), "SHOW transaction_read_only")), "on")
            # A later message takes the connection over, and can write on it.
            self.assert_stored(self.handle(pool, lambda _: (run(kept(), put("a")), kept().commit()), join=True), "a")
            self.assertEqual(self.database.one(OPEN_TRANSACTIONS), 0)

            kept.cache_clear()
            worker = self.worker_of_a_failed_message(pool, lambda: run(kept(), "SET LOCAL shop.tenant = north"))
            self.assertRaisesRegex(Exception, "transaction has ended", worker.call, lambda: run(kept(), "SELECT 1"))

    def test_a_refused_write_of_a_failed_message_does_not_fail_the_running_one(self):
        def handler(message):
            self.assertRaisesRegex(Exception, "a write was refused", heartbeat.call, lambda: save(engine, "a"))
            save(engine, "b")

        engine = self.engine()
        heartbeat = self.worker_of_a_failed_message(engine)
        self.assert_stored(self.handle(engine, handler, join=True), "b")

    def test_a_refused_write_returns_its_connection_to_the_pool(self):
        for pool in self.pools():
            heartbeat = self.worker_of_a_failed_message(pool)
            self.assertRaisesRegex(Exception, "refused|has ended", heartbeat.call, lambda: run(pool.getconn(), put("a")))
            self.assertEqual(self.database.one(OPEN_TRANSACTIONS), 0)

    def test_a_failed_message_cannot_keep_the_only_connection(self):
        new = psycopg_pool.ConnectionPool(self.database.url, min_size=1, max_size=1, open=True)
        old = psycopg2.pool.ThreadedConnectionPool(1, 1, self.database.url)
        self.addCleanup(new.close)
        self.addCleanup(old.closeall)
        for db in new, old, next(self.engines(pool_size=1, max_overflow=0)):
            with self.subTest(db=db):
                worker = self.worker_of_a_failed_message(db)
                kept = []
                with suppress(Exception):
                    worker.call(lambda: kept.append(db.getconn() if hasattr(db, "getconn") else db.connect()))
                self.assert_stored(self.handle(db, lambda _: save(db, "a"), seconds=60, join=True), "a")

    def test_a_late_write_of_a_committed_message_survives_the_failure_of_the_next(self):
        def handler(message):
            if message.body:
                workers.append(Worker())
                save(db, "a")
            else:
                save(db, "b")
                workers[0].call(lambda: save(db, "c"))
                raise ValueError

        for db in self.clients():
            workers = []
            seen = self.handle(db, handler, record("1"), record("0"), join=True)
            self.assertEqual((seen.outcomes, seen.rows), (["processed", "failed"], ["a", "c"]))

    @still_clock.standing_still()
    def test_a_handler_that_has_awaited_its_jobs_waits_for_nothing(self):
        """The clock stands still, so any wait would never end."""

        def handler(message):
            timeout = threading.Timer(SECONDS_MAX, print)
            timeout.start()
            Worker()
            executor.submit(save, engine, message.body).result()
            timeout.cancel()
            return 1 / message.body

        executor = self.executor()
        engine = self.engine()
        seen = self.handle(engine, handler, record("0"), record("1"), join=True)
        self.assertEqual((seen.outcomes, seen.rows, seen.warnings), (["failed", "processed"], ["1"], []))

    def test_a_forked_child_does_not_use_the_connection_of_its_parent(self):
        def report():
            engine.dispose(close=False)
            answers.put(read(engine, "SELECT pg_backend_pid()"))

        def handler(message):
            (child := fork.Process(target=report)).start()
            child.join()
            wait_until(lambda: not answers.empty())
            save(engine, answers.get() == read(engine, "SELECT pg_backend_pid()"))

        fork = multiprocessing.get_context("fork")
        answers = fork.SimpleQueue()
        engine = self.engine()
        self.assert_stored(self.handle(engine, handler, join=True), ["False"])

    def test_a_method_of_the_pool_that_is_stored_before_the_first_message_joins(self):
        def handler(message):
            run(connection := borrow(), put("a"))
            connection.commit()
            give_back(connection)
            raise ValueError

        for pool in self.pools():
            inbox = create_inbox("payments", pool, join=True)
            borrow = pool.getconn
            give_back = pool.putconn
            self.assert_failed(self.send(inbox.handler(handler)), "ValueError")

    def test_a_mock_of_a_pool_keeps_its_methods(self):
        pool = mock.Mock(spec_set=psycopg2.pool.SimpleConnectionPool)
        create_inbox("payments", pool)
        pool.getconn.assert_not_called()
