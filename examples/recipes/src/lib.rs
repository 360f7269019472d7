//! Tested handlers that you can copy. The `snippets` directory has more handlers, and the SQL for
//! their tables. The `calls` directory has functions that call other services through `once`.
//!
//! A message's key and the handler's writes must commit on the same connection, and the middleware
//! uses an sqlx connection. For any other Postgres client, start from [`other_client`].

pub mod closure;
pub mod macros;
pub mod nested;
pub mod other_client;
pub mod record;
pub mod sea;
pub mod setup;
pub mod tenants;
pub mod traces;
pub mod wrapper;
