//! Applies commands to bank accounts in the order in which they were sent. Order matters because a
//! withdrawal depends on the deposit before it, and no command may follow a close.
//!
//! The queue is a FIFO queue with one message group per account, and a batch can contain several
//! groups. The inbox runs the commands of a group sequentially, and runs different groups
//! concurrently on up to `LAMBDA_INBOX_CONNECTIONS` connections. A failed command blocks only its
//! own group: the later commands of that group do not run and are also reported as failed, so SQS
//! redelivers all of them in order.
//!
//! - A command for an account on hold fails and blocks its group. It waits in the queue until the
//!   hold is lifted.
//! - A command that violates a business rule or cannot be deserialized fails permanently. It blocks
//!   its group until it moves to the dead-letter queue.
//! - A command that has already been processed is acknowledged as a duplicate, and the handler does
//!   not run.
//!
//! Each command has a sequence number that increases within its account. The number is not needed
//! for deduplication, because duplicates never reach the handler. It detects commands that were
//! reordered before they reached the queue, for example by a producer with two threads, or
//! afterwards, for example by a redrive after later commands have run. Gaps are allowed, because a
//! command in the dead-letter queue leaves one.
//!
//! # Deploying the example
//!
//! The function reads the usual environment variables (`DATABASE_URL`, `LAMBDA_INBOX_...`). Before
//! you send the first message, migrate the inbox and apply `schema.sql`. The event source mapping
//! needs `ReportBatchItemFailures`, and the queue needs a dead-letter queue, which must also be a
//! FIFO queue.
//!
//! Once a failing command moves to the dead-letter queue, its group continues without it. So use
//! the settings of our templates, which hold the group for four days: a `maxReceiveCount` of 1,000,
//! a visibility timeout of 360 seconds and a retention of 14 days. Use a batch size of 1, because
//! SQS also counts a receive for the commands that did not run because an earlier one failed.

mod account;

use account::{Account, Command, Refusal};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Inbox, Message};

/// Applies a command to its account, in the same transaction as the message's key.
async fn apply_command(
    message: &Message<Command>,
    conn: &mut PgConnection,
) -> Result<(), HandlerError> {
    let command = &message.body;
    if message.group_id() != Some(&command.account) {
        let refusal = "the message group is not the account, so nothing keeps its order";
        return Err(HandlerError::permanent(refusal));
    }
    let before = lock_account(&command.account, conn).await?;
    let after = account::after(command, before).map_err(|refusal| match refusal {
        Refusal::OnHold => HandlerError::retry(refusal),
        Refusal::Rule(rule) => HandlerError::permanent(rule),
    })?;
    save_account(&command.account, after, conn).await?;
    insert_entry(
        command,
        after.balance - before.map_or(0, |account| account.balance),
        conn,
    )
    .await?;
    Ok(())
}

/// Reads an account, and locks its row until the transaction ends.
async fn lock_account(id: &str, conn: &mut PgConnection) -> Result<Option<Account>, sqlx::Error> {
    let row: Option<(i64, i64, bool, bool)> = sqlx::query_as(
        "SELECT balance, last_number, closed, on_hold FROM account WHERE id = $1 FOR UPDATE",
    )
    .bind(id)
    .fetch_optional(conn)
    .await?;
    Ok(row.map(|(balance, last_number, closed, on_hold)| Account {
        balance,
        last_number,
        closed,
        on_hold,
    }))
}

async fn save_account(
    id: &str,
    account: Account,
    conn: &mut PgConnection,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "INSERT INTO account (id, balance, last_number, closed) VALUES ($1, $2, $3, $4) \
         ON CONFLICT (id) DO UPDATE SET balance = excluded.balance, \
         last_number = excluded.last_number, closed = excluded.closed",
    )
    .bind(id)
    .bind(account.balance)
    .bind(account.last_number)
    .bind(account.closed)
    .execute(conn)
    .await?;
    Ok(())
}

/// Appends the command to the account's history. `change` is the change of the balance, in cents.
async fn insert_entry(
    command: &Command,
    change: i64,
    conn: &mut PgConnection,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "INSERT INTO account_entry (account, seq, number, change) \
         SELECT $1, coalesce(max(seq), 0) + 1, $2, $3 FROM account_entry WHERE account = $1",
    )
    .bind(&command.account)
    .bind(command.number)
    .bind(change)
    .execute(conn)
    .await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let inbox = Inbox::from_env("account-commands")?;
    lambda_inbox::run(inbox.handler(apply_command)).await
}
