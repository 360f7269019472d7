//! The function that runs `inboxctl` commands, and sends the outbox on a schedule.

fn main() -> Result<(), lambda_inbox_functions::Error> {
    lambda_inbox_functions::run_operate()
}
