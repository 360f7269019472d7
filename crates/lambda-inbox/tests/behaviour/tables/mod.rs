//! The inbox's tables: retention, the time-ordered layout, and databases of earlier releases.

mod outdated;
mod released_formats;
mod retention;
mod time_ordered_layout;
