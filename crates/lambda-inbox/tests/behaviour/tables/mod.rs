//! The inbox's tables: retention, the time-ordered layout, and databases of earlier releases.

mod long_results;
mod released_formats;
mod retention;
mod time_ordered_layout;
