//! Checks the state of a running Postgres or Redis server, which no template can show.

mod calls;
mod collation;
pub(super) mod connection;
pub(super) mod database;
mod isolation;
mod load;
mod other_servers;
mod outbox;
mod parked;
mod privileges;
mod prune;
pub(super) mod redis;
mod schema;
mod schema_drift;
mod sequences;
mod shared_names;
mod vacuum;
