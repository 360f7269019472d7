//! Who does a variant's work. A number says on how many connections.

use std::fmt;

/// What Rust's default settings amount to. The floor needs to know.
pub(super) const DEFAULTS: Handler = Handler::FlushEach(1);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// The hand-written loop in Rust.
    Loop,
    LimitOfOne,
    LimitOfAll,
    Floor(Handler),
    /// The floor of a handler for each message that records one call.
    FloorOfOnce,
    Pgbench(usize),
    Peer(Program),
    /// A handler for each message in Rust, without any setting.
    Defaults,
    /// The same, but each handler also calls `once` with a call that takes no time.
    Once,
    Ours(Handler),
    OnRedis,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Handler {
    /// With one flush for each batch and connection.
    PerMessage(usize),
    /// With a flush for each message, which is the default.
    FlushEach(usize),
    Bulk,
    Statement,
}

/// A program in `tests/benches/peers`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Program {
    OnPostgres(Language, Form),
    Executemany,
    Powertools,
    PythonOnRedis,
}

/// A language with its client. Node uses node-postgres and Python uses psycopg, also below an ORM.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Language {
    Node,
    Python,
    Asyncio,
    /// By its name in `on-orms.mjs`.
    NodeOrm(&'static str),
    /// It has a program of its own, such as `on_django.py`.
    PythonOrm(&'static str),
}

/// The hand-written loop, or one of the ways to use our package.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    ByHand,
    CreateInbox(usize),
    ExactlyOnce(usize),
    WholeBatch,
    /// With the option `join`: the handler sends one statement through the pool.
    JoinedStatement,
    /// With the option `join`: the handler runs that statement in its own transaction.
    JoinedTransaction,
}

impl Kind {
    pub(super) fn has_orm(self) -> bool {
        use Language::{NodeOrm, PythonOrm};
        matches!(
            self,
            Self::Peer(Program::OnPostgres(NodeOrm(_) | PythonOrm(_), _))
        )
    }

    /// The hand-written loop with the same language and client.
    pub(super) fn own_loop(self) -> Self {
        let Self::Peer(program) = self else {
            return Self::Loop;
        };
        let language = match program {
            Program::OnPostgres(language, _) => language,
            Program::Executemany | Program::Powertools | Program::PythonOnRedis => Language::Python,
        };
        Self::Peer(Program::OnPostgres(language, Form::ByHand))
    }

    /// The floor with as many connections and flushes, if this is a consumer with its keys in Postgres.
    pub(super) fn floor(self) -> Option<Self> {
        Some(Self::Floor(match self {
            Self::Loop => Handler::FlushEach(1),
            Self::Defaults => DEFAULTS,
            Self::Once => return Some(Self::FloorOfOnce),
            Self::Peer(Program::Executemany) => Handler::Bulk,
            Self::Ours(handler) => handler,
            Self::Peer(Program::OnPostgres(_, form)) => match form {
                Form::ByHand | Form::JoinedStatement | Form::JoinedTransaction => {
                    Handler::FlushEach(1)
                }
                Form::CreateInbox(k) | Form::ExactlyOnce(k) => Handler::FlushEach(k),
                Form::WholeBatch => Handler::Bulk,
            },
            Self::LimitOfOne
            | Self::LimitOfAll
            | Self::Floor(_)
            | Self::FloorOfOnce
            | Self::Pgbench(_)
            | Self::Peer(Program::Powertools | Program::PythonOnRedis)
            | Self::OnRedis => return None,
        }))
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loop => write!(f, "Rust, hand-written loop"),
            Self::LimitOfOne => write!(f, "the limit for each message"),
            Self::LimitOfAll => write!(f, "the limit for a whole batch"),
            Self::Floor(handler) => write!(f, "the floor, {handler}"),
            Self::FloorOfOnce => write!(f, "the floor, with a recorded call"),
            Self::Pgbench(k) => write!(f, "pgbench, {k} at once"),
            Self::Peer(program) => write!(f, "{program}"),
            Self::Defaults => write!(f, "Rust, default settings"),
            Self::Once => write!(f, "Rust, default settings, with once"),
            Self::Ours(handler) => write!(f, "Rust, {handler}"),
            Self::OnRedis => write!(f, "Rust, keys on Redis"),
        }
    }
}

impl fmt::Display for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PerMessage(k) => write!(f, "{k} at once, one flush"),
            Self::FlushEach(k) => write!(f, "{k} at once"),
            Self::Bulk => write!(f, "bulk handler"),
            Self::Statement => write!(f, "SQL statement"),
        }
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (language, form) = match self {
            Self::OnPostgres(language, form) => (language, form),
            Self::Executemany => return write!(f, "psycopg's executemany"),
            Self::Powertools => return write!(f, "Powertools' idempotency on Redis"),
            Self::PythonOnRedis => return write!(f, "Python, keys on Redis"),
        };
        let (language, create_inbox, exactly_once) = match language {
            Language::Node => ("Node", "createInbox", "exactlyOnce"),
            Language::Python => ("Python", "create_inbox", "exactly_once"),
            Language::Asyncio => ("asyncio", "create_inbox", "exactly_once"),
            Language::NodeOrm(name) => (*name, "createInbox", "exactlyOnce"),
            Language::PythonOrm(name) => (*name, "create_inbox", "exactly_once"),
        };
        match form {
            Form::ByHand => write!(f, "{language}, hand-written loop"),
            Form::CreateInbox(k) => write!(f, "{language}, {create_inbox}, {k} at once"),
            Form::ExactlyOnce(k) => write!(f, "{language}, {exactly_once}, {k} at once"),
            Form::WholeBatch => write!(f, "{language}, bulk handler"),
            Form::JoinedStatement => write!(f, "{language}, joined, one statement"),
            Form::JoinedTransaction => write!(f, "{language}, joined, one transaction"),
        }
    }
}
