//! Everything that can be measured, in the order of measuring, and what each variant is compared with.

use super::kind::Form::{
    self, ByHand, CreateInbox, ExactlyOnce, JoinedStatement, JoinedTransaction, WholeBatch,
};
use super::kind::Handler::{Bulk, FlushEach, PerMessage, Statement};
use super::kind::Kind::{
    self, Defaults, Floor, FloorOfOnce, LimitOfAll, LimitOfOne, Loop, OnRedis, Once, Ours, Peer,
    Pgbench,
};
use super::kind::Program::{Executemany, OnPostgres, Powertools, PythonOnRedis};
use super::kind::{DEFAULTS, Language};
use crate::choice::{Choice, ORMS};

#[rustfmt::skip]
pub(crate) const VARIANTS: &[Variant] = &[
    fresh("baseline", Loop, 10),
    fresh("floor_default", Floor(DEFAULTS), 10),
    usual("rust_default", Defaults, 10),
    fresh("floor_once", FloorOfOnce, 10),
    usual("rust_once", Once, 10),
    fresh("limit_1", LimitOfOne, 10),
    fresh("floor_1", Floor(PerMessage(1)), 10),
    usual("per_message_k1", Ours(PerMessage(1)), 10),
    fresh("floor_k2_flush_each", Floor(FlushEach(2)), 10),
    usual("per_message_k2_flush_each", Ours(FlushEach(2)), 10),
    fresh("floor_k4", Floor(PerMessage(4)), 10),
    fresh("per_message_k4", Ours(PerMessage(4)), 10),
    fresh("floor_k10", Floor(PerMessage(10)), 10),
    fresh("per_message_k10", Ours(PerMessage(10)), 10),
    fresh("floor_k10_batch_100", Floor(PerMessage(10)), 100),
    fresh("per_message_k10_batch_100", Ours(PerMessage(10)), 100),
    fresh("floor_k10_batch_100_flush_each", Floor(FlushEach(10)), 100),
    usual("per_message_k10_batch_100_flush_each", Ours(FlushEach(10)), 100),
    fresh("floor_10", Floor(Bulk), 10),
    fresh("bulk_10", Ours(Bulk), 10),
    fresh("floor_statement_10", Floor(Statement), 10),
    fresh("statement_10", Ours(Statement), 10),
    fresh("limit_1000", LimitOfAll, 1_000),
    fresh("floor_1000", Floor(Bulk), 1_000),
    usual("bulk_1000", Ours(Bulk), 1_000),
    fresh("floor_statement_1000", Floor(Statement), 1_000),
    usual("statement_1000", Ours(Statement), 1_000),
    fresh("floor_10000", Floor(Bulk), 10_000),
    fresh("bulk_10000", Ours(Bulk), 10_000),
    fresh("floor_statement_10000", Floor(Statement), 10_000),
    fresh("statement_10000", Ours(Statement), 10_000),
    fresh("pgbench_c1", Pgbench(1), 1),
    fresh("pgbench_c10", Pgbench(10), 1),

    fresh("node_postgres", node(ByHand), 10),
    usual("node_create_inbox", node(CreateInbox(1)), 10),
    usual("node_joined_statement", node(JoinedStatement), 10),
    usual("node_joined_transaction", node(JoinedTransaction), 10),
    usual("node_exactly_once", node(ExactlyOnce(1)), 10),
    usual("node_create_inbox_k10", node(CreateInbox(10)), 100),
    fresh("node_exactly_once_k10", node(ExactlyOnce(10)), 100),
    usual("node_bulk_1000", node(WholeBatch), 1_000),

    fresh("psycopg", python(ByHand), 10),
    usual("python_create_inbox", python(CreateInbox(1)), 10),
    usual("python_joined_statement", python(JoinedStatement), 10),
    usual("python_joined_transaction", python(JoinedTransaction), 10),
    usual("python_exactly_once", python(ExactlyOnce(1)), 10),
    fresh("psycopg_asyncio", asyncio(ByHand), 10),
    fresh("asyncio_create_inbox", asyncio(CreateInbox(1)), 10),
    usual("asyncio_create_inbox_k10", asyncio(CreateInbox(10)), 100),
    fresh("asyncio_exactly_once_k10", asyncio(ExactlyOnce(10)), 100),
    usual("python_bulk_1000", python(WholeBatch), 1_000),
    usual("psycopg_executemany_1000", Peer(Executemany), 1_000),
    fresh("psycopg_executemany_10", Peer(Executemany), 10),

    fresh("baseline_single", Loop, 1),
    fresh("floor_default_single", Floor(DEFAULTS), 1),
    usual("rust_single", Defaults, 1),
    fresh("node_postgres_single", node(ByHand), 1),
    usual("node_single", node(CreateInbox(1)), 1),
    fresh("psycopg_single", python(ByHand), 1),
    usual("python_single", python(CreateInbox(1)), 1),

    fresh("drizzle_loop", node_orm("Drizzle", ByHand), 10),
    usual("drizzle", node_orm("Drizzle", CreateInbox(1)), 10),
    fresh("knex_loop", node_orm("Knex", ByHand), 10),
    usual("knex", node_orm("Knex", CreateInbox(1)), 10),
    fresh("typeorm_loop", node_orm("TypeORM", ByHand), 10),
    usual("typeorm", node_orm("TypeORM", CreateInbox(1)), 10),
    fresh("sequelize_loop", node_orm("Sequelize", ByHand), 10),
    usual("sequelize", node_orm("Sequelize", CreateInbox(1)), 10),
    fresh("prisma_loop", node_orm("Prisma", ByHand), 10),
    usual("prisma", node_orm("Prisma", CreateInbox(1)), 10),
    fresh("kysely_loop", node_orm("Kysely", ByHand), 10),
    usual("kysely", node_orm("Kysely", CreateInbox(1)), 10),
    fresh("pg_promise_loop", node_orm("pg-promise", ByHand), 10),
    usual("pg_promise", node_orm("pg-promise", CreateInbox(1)), 10),
    fresh("sqlalchemy_loop", python_orm("SQLAlchemy", ByHand), 10),
    usual("sqlalchemy", python_orm("SQLAlchemy", CreateInbox(1)), 10),
    fresh("django_loop", python_orm("Django", ByHand), 10),
    usual("django", python_orm("Django", CreateInbox(1)), 10),

    fresh("powertools_redis", Peer(Powertools), 10),
    fresh("redis_python", Peer(PythonOnRedis), 10),
    fresh("redis_rust", OnRedis, 10),

    duplicates("baseline_duplicates", Loop, 10),
    duplicates("duplicates_per_message_k10", Ours(PerMessage(10)), 10),
    duplicates("duplicates_per_message_k10_flush_each", Ours(FlushEach(10)), 10),
    duplicates("duplicates_10", Ours(Bulk), 10),
];

pub(crate) struct Variant {
    /// The name in the table, on the command line and in the summary.
    pub(crate) name: &'static str,
    pub(super) kind: Kind,
    /// Messages in a delivery.
    pub(super) batch: usize,
    /// Whether it gets messages that it has processed before.
    pub(super) duplicates: bool,
    /// Whether it is in the short table, and runs without being named.
    pub(crate) is_usual: bool,
}

impl Variant {
    pub(crate) fn description(&self) -> String {
        let what = if self.duplicates { " duplicates" } else { "" };
        format!("{}, batches of {}{what}", self.kind, self.batch)
    }

    /// The name of the loop in Rust.
    pub(super) fn baseline(&self) -> Option<&'static str> {
        self.other(|other| other.kind == Loop)
    }

    /// The name of the loop with the same language and client.
    pub(super) fn own_loop(&self) -> Option<&'static str> {
        self.other(|other| other.kind == self.kind.own_loop())
    }

    /// The name of the floor with the same connections, flushes and batches.
    pub(super) fn floor(&self) -> Option<&'static str> {
        self.other(|other| Some(other.kind) == self.kind.floor() && other.batch == self.batch)
    }

    /// The name of the variant that does the same work at the least cost, on as many connections.
    pub(super) fn limit(&self) -> Option<&'static str> {
        match (self.kind, self.batch) {
            (Defaults | Ours(PerMessage(1)) | Floor(PerMessage(1)), _) => Some("limit_1"),
            (Ours(Bulk | Statement) | Floor(Bulk), 1_000) => Some("limit_1000"),
            _ => None,
        }
    }

    /// The name of the peer that does the same job, or of the same handler without `once`.
    pub(super) fn rival(&self) -> Option<&'static str> {
        match self.name {
            "rust_once" => Some("rust_default"),
            "per_message_k10" => Some("pgbench_c10"),
            "python_bulk_1000" => Some("psycopg_executemany_1000"),
            _ => None,
        }
    }

    fn other(&self, fits: impl Fn(&Self) -> bool) -> Option<&'static str> {
        let mut others = VARIANTS.iter().filter(|other| other.name != self.name);
        let found = others.find(|other| self.has_same_traffic(other) && fits(other));
        found.map(|other| other.name)
    }

    fn has_same_traffic(&self, other: &Self) -> bool {
        self.duplicates == other.duplicates && self.is_single() == other.is_single()
    }

    /// Whether each invocation has only one message. pgbench has no invocations.
    fn is_single(&self) -> bool {
        self.batch == 1 && !matches!(self.kind, Pgbench(_))
    }
}

/// The wanted variants, and all that they are compared with. Only a named variant brings its limit along.
pub(super) fn select(choice: &Choice) -> Vec<&'static Variant> {
    let mut needed = Vec::new();
    for one in VARIANTS {
        if choice.wants(one.name, one.is_usual) || (one.kind.has_orm() && choice.names(ORMS)) {
            needed.extend([Some(one.name), one.baseline(), one.own_loop()]);
            needed.extend([one.floor(), one.rival()]);
        }
        if choice.names(one.name) {
            needed.push(one.limit());
        }
    }
    let is_needed = |variant: &&Variant| needed.contains(&Some(variant.name));
    VARIANTS.iter().filter(is_needed).collect()
}

const fn node(form: Form) -> Kind {
    Peer(OnPostgres(Language::Node, form))
}

const fn python(form: Form) -> Kind {
    Peer(OnPostgres(Language::Python, form))
}

const fn asyncio(form: Form) -> Kind {
    Peer(OnPostgres(Language::Asyncio, form))
}

const fn node_orm(name: &'static str, form: Form) -> Kind {
    Peer(OnPostgres(Language::NodeOrm(name), form))
}

const fn python_orm(name: &'static str, form: Form) -> Kind {
    Peer(OnPostgres(Language::PythonOrm(name), form))
}

const fn fresh(name: &'static str, kind: Kind, batch: usize) -> Variant {
    Variant {
        name,
        kind,
        batch,
        duplicates: false,
        is_usual: false,
    }
}

const fn usual(name: &'static str, kind: Kind, batch: usize) -> Variant {
    Variant {
        is_usual: true,
        ..fresh(name, kind, batch)
    }
}

const fn duplicates(name: &'static str, kind: Kind, batch: usize) -> Variant {
    Variant {
        duplicates: true,
        ..fresh(name, kind, batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_short_table_runs_with_its_loop_and_its_floor() {
        let selected = select(&Choice::of(&[]));
        let runs = |name| selected.iter().any(|variant| Some(variant.name) == name);
        for variant in VARIANTS.iter().filter(|variant| variant.is_usual) {
            assert!(runs(variant.own_loop()), "{}", variant.name);
            assert!(runs(variant.floor()), "{}", variant.name);
        }
        assert!(!runs(Some("bulk_10000")));
        assert_eq!(select(&Choice::of(&["all"])).len(), VARIANTS.len());
    }

    #[test]
    fn only_a_batch_of_one_is_compared_with_a_loop_that_gets_one_message() {
        for (name, expected) in [
            ("rust_single", "baseline_single"),
            ("node_single", "node_postgres_single"),
            ("python_single", "psycopg_single"),
            ("node_joined_transaction", "node_postgres"),
            ("pgbench_c1", "baseline"),
        ] {
            let variant = VARIANTS.iter().find(|variant| variant.name == name);
            assert_eq!(variant.unwrap().own_loop(), Some(expected), "{name}");
        }
    }
}
