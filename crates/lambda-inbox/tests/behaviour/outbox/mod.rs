//! The outbox: publishing in a handler's transaction, and the ids and order of its messages.

mod group_order;
mod ids_on_rerun;
mod lasting_ids;
mod publishing;
#[cfg(feature = "otel")]
mod traceparent;
