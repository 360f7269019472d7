//! How messages share an invocation's time, and the order in which they run.

mod fifo_hold;
mod fifo_order;
mod many_stuck_messages;
mod one_stuck_message;
mod out_of_time;
