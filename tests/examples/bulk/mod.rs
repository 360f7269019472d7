//! Both functions as processes of their own, before a real Postgres. Every test runs both.

mod batch;
mod kill;
mod overlap;
mod queue;
mod sale;
mod shared_name;
mod size;
mod stock;
