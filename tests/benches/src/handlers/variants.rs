//! Everything that is measured, in the order of measuring.

use super::peer::Program::{self, Executemany, NodePostgres, OursInPython, Powertools};
use Handler::{Bulk, FlushEach, PerMessage, Statement};
use Kind::{FloorOfAll, FloorOfEach, LimitOfAll, LimitOfOne, Loop, OnRedis, Ours, Peer, Pgbench};

pub(crate) const VARIANTS: &[Variant] = &[
    fresh("baseline", Loop, 10),
    fresh("limit_1", LimitOfOne, 10),
    fresh("floor_1", FloorOfEach, 10),
    fresh("per_message_k1", Ours(PerMessage(1)), 10),
    fresh("per_message_k1_flush_each", Ours(FlushEach(1)), 10),
    fresh("per_message_k4", Ours(PerMessage(4)), 10),
    fresh("per_message_k10", Ours(PerMessage(10)), 10),
    fresh("per_message_k10_batch_100", Ours(PerMessage(10)), 100),
    fresh(
        "per_message_k10_batch_100_flush_each",
        Ours(FlushEach(10)),
        100,
    ),
    fresh("bulk_10", Ours(Bulk), 10),
    fresh("statement_10", Ours(Statement), 10),
    fresh("limit_1000", LimitOfAll, 1_000),
    fresh("floor_1000", FloorOfAll, 1_000),
    fresh("bulk_1000", Ours(Bulk), 1_000),
    fresh("statement_1000", Ours(Statement), 1_000),
    fresh("bulk_10000", Ours(Bulk), 10_000),
    fresh("statement_10000", Ours(Statement), 10_000),
    fresh("pgbench_c1", Pgbench(1), 1),
    fresh("pgbench_c10", Pgbench(10), 1),
    fresh("node_postgres", Peer(NodePostgres), 10),
    fresh("psycopg_executemany_10", Peer(Executemany), 10),
    fresh("psycopg_executemany_1000", Peer(Executemany), 1_000),
    fresh("powertools_redis", Peer(Powertools), 10),
    fresh("redis_python", Peer(OursInPython), 10),
    fresh("redis_rust", OnRedis, 10),
    duplicates("baseline_duplicates", Loop, 10),
    duplicates("duplicates_per_message_k10", Ours(PerMessage(10)), 10),
    duplicates(
        "duplicates_per_message_k10_flush_each",
        Ours(FlushEach(10)),
        10,
    ),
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
}

/// Who does the work. A number says on how many connections.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Loop,
    LimitOfOne,
    LimitOfAll,
    FloorOfEach,
    FloorOfAll,
    Pgbench(usize),
    Peer(Program),
    Ours(Handler),
    OnRedis,
}

#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// With one flush for each batch and connection.
    PerMessage(usize),
    /// With a flush for each message, which is the default.
    FlushEach(usize),
    Bulk,
    Statement,
}

impl Variant {
    /// The name of the variant that this one is compared with.
    pub(super) fn baseline(&self) -> &'static str {
        match self.duplicates {
            true => "baseline_duplicates",
            false => "baseline",
        }
    }

    /// The name of the variant that does the same work at the least cost, on as many connections.
    pub(super) fn limit(&self) -> Option<&'static str> {
        match (self.kind, self.batch) {
            (Ours(PerMessage(1) | FlushEach(1)) | FloorOfEach, _) => Some("limit_1"),
            (Ours(Bulk | Statement) | FloorOfAll, 1_000) => Some("limit_1000"),
            _ => None,
        }
    }
}

/// The named variants, their baselines and their limits; all if there is no name.
pub(super) fn select(names: &[String]) -> Vec<&'static Variant> {
    let is_named = |variant: &&Variant| names.iter().any(|name| name == variant.name);
    let named = VARIANTS.iter().filter(is_named);
    let needed = named.flat_map(|one| [Some(one.name), Some(one.baseline()), one.limit()]);
    let needed: Vec<_> = needed.flatten().collect();
    let is_needed = |variant: &&Variant| names.is_empty() || needed.contains(&variant.name);
    VARIANTS.iter().filter(is_needed).collect()
}

const fn fresh(name: &'static str, kind: Kind, batch: usize) -> Variant {
    Variant {
        name,
        kind,
        batch,
        duplicates: false,
    }
}

const fn duplicates(name: &'static str, kind: Kind, batch: usize) -> Variant {
    Variant {
        duplicates: true,
        ..fresh(name, kind, batch)
    }
}
