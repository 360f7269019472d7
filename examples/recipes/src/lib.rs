//! Tested handlers to copy. The folder `snippets` has more of them, and their tables.
//!
//! There is none for Diesel or MySQL: key and effect must commit on one connection, which is sqlx's connection to Postgres.
//! You can still write SQL with `diesel::debug_query`, and run it with sqlx.

pub mod closure;
pub mod macros;
pub mod nested;
pub mod record;
pub mod sea;
