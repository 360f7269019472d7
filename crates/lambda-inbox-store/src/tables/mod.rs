//! Creates and changes the tables: migrations, partitions and roles.
//!
//! The repository's `migrations/` folder defines and explains the tables and SQL functions.

mod citus;
pub(crate) mod ddl;
mod migrate;
pub(crate) mod owner;
pub(crate) mod partitions;
mod roles;
pub(crate) mod script;
pub(crate) mod shape;
pub(crate) mod time_ordered;
mod up_to_date;

pub use citus::{citus_gaps, citus_script};
pub use migrate::{MigrateError, Migrated, migrate};
pub use partitions::{DAYS_AHEAD, DAYS_BACK, PartitionsError};
pub use roles::{Duty, GrantError, Role, RoleError, grant};
pub use script::{LATEST_VERSION, migration_script};
pub use shape::Difference;
pub use time_ordered::{LayoutError, TimeOrdered, create_time_ordered};
