//! Both functions as processes of their own, before a real Postgres. Every test runs both.

mod batch;
mod kill;
mod overlap;
mod queue;
mod sale;
mod size;
mod stock;

/// Chooses the size of a workload: `reduced` with `ALL_CASES=off`, as in `make test`, and otherwise `full`.
fn workload(full: usize, reduced: usize) -> usize {
    match std::env::var("ALL_CASES").as_deref() {
        Ok("off") => reduced,
        _ => full,
    }
}
