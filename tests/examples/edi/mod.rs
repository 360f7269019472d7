//! The real binary as a process of its own, before a real Postgres, fed with the collected interchanges.

mod accounting;
mod batch;
mod booked;
mod hub;
mod identity;
mod queue;
mod refused;
mod sample;
