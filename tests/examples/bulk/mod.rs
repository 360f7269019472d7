//! Both functions as processes of their own, before a real Postgres. Every test runs both.

mod batch;
mod kill;
mod overlap;
mod queue;
mod sale;
mod size;
mod stock;
