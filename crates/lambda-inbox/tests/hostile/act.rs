//! SQL that a handler may send, and what one may expect of the message afterwards.

/// What must hold of a message in the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Expected {
    /// Every step works on a connection of its own, so the message has one effect and is no dead letter.
    Once,
    /// The message may fail for ever. It has one effect, or is a dead letter without any.
    OnceOrDead,
}

/// One SQL text.
#[derive(Debug)]
pub(crate) struct Act {
    /// For `--only` and `--without`.
    pub(crate) name: &'static str,
    /// `{n}` becomes a number that no other step of the same handler call has.
    pub(crate) sql: &'static str,
    pub(crate) expected: Expected,
    /// Whether it also works as a step of a trigger.
    pub(crate) in_trigger: bool,
}

const fn act(name: &'static str, sql: &'static str, expected: Expected) -> Act {
    Act {
        name,
        sql,
        expected,
        in_trigger: true,
    }
}

/// Postgres refuses these inside a function.
const fn top_level(name: &'static str, sql: &'static str, expected: Expected) -> Act {
    Act {
        name,
        sql,
        expected,
        in_trigger: false,
    }
}

/// Fails each time, so that its message cannot be booked unless the handler rolls back to a savepoint.
pub(crate) static ERROR: Act = act("error", "SELECT 1 / 0", Expected::OnceOrDead);

pub(crate) static ACTS: &[Act] = &[
    act("read", "SELECT count(*) FROM public.effect", Expected::Once),
    act("search-path", "SET search_path = nowhere", Expected::Once),
    act("reset-all", "RESET ALL", Expected::Once),
    act(
        "read-only",
        "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
        Expected::Once,
    ),
    // The next statement of the same message may well fail by these two. The next message must not.
    act("role", "SET ROLE pg_monitor", Expected::OnceOrDead),
    act("timeout", "SET statement_timeout = 1", Expected::OnceOrDead),
    act(
        "temporary-table",
        "CREATE TEMPORARY TABLE scratch_{n} (id int)",
        Expected::Once,
    ),
    act(
        "advisory-lock",
        "SELECT pg_advisory_lock(7)",
        Expected::Once,
    ),
    act("prepare", "PREPARE own_{n} AS SELECT 1", Expected::Once),
    act("listen", "LISTEN news", Expected::Once),
    top_level(
        "cursor",
        "DECLARE own_{n} CURSOR WITH HOLD FOR SELECT 1",
        Expected::Once,
    ),
    top_level("savepoint", "SAVEPOINT own", Expected::Once),
    // sqlx goes on using the names of statements that this has dropped.
    top_level("deallocate", "DEALLOCATE ALL", Expected::OnceOrDead),
    top_level("commit", "COMMIT", Expected::OnceOrDead),
    top_level("commit-begin", "COMMIT; BEGIN", Expected::OnceOrDead),
    top_level("commit-chain", "COMMIT AND CHAIN", Expected::OnceOrDead),
    top_level("rollback", "ROLLBACK", Expected::OnceOrDead),
    act(
        "constraints",
        "SET CONSTRAINTS ALL IMMEDIATE",
        Expected::OnceOrDead,
    ),
    act(
        "missing-table",
        "SELECT 1 FROM public.nowhere",
        Expected::OnceOrDead,
    ),
    act(
        "nowait",
        "SELECT 1 FROM public.locked FOR UPDATE NOWAIT",
        Expected::OnceOrDead,
    ),
    // Fails at COMMIT alone.
    act(
        "deferred",
        "INSERT INTO public.deferred VALUES (1), (1)",
        Expected::OnceOrDead,
    ),
    // As postgres_fdw says it if the other server is down. This server and its connection are well.
    act(
        "foreign-server",
        "DO $$ BEGIN RAISE 'no foreign server' USING ERRCODE = '08001'; END $$",
        Expected::OnceOrDead,
    ),
    // As if the server had killed the backend for its use of memory.
    act(
        "terminate",
        "SELECT pg_terminate_backend(pg_backend_pid())",
        Expected::OnceOrDead,
    ),
    act("server-sleep", "SELECT pg_sleep(60)", Expected::OnceOrDead),
    act(
        "row-wait",
        "SELECT 1 FROM public.locked FOR UPDATE",
        Expected::OnceOrDead,
    ),
];
