//! What a new process asks of the database before its first response.

use super::support::{assert_booked_once, payment};
use lambda_inbox_testkit::event::event;
use lambda_inbox_tests::bank::Bank;
use lambda_inbox_tests::{NONE, failures};
use sqlx::{Connection, PgConnection};
use std::time::Duration;

#[tokio::test]
async fn a_first_batch_from_sqs_takes_one_connection_and_19_round_trips_of_the_inbox() {
    let mut bank = Bank::open().await;
    // What is sent in a row counts as one round trip, if no answer arrives in between.
    bank.proxy.set_delay(Duration::from_millis(100));
    let options = bank.proxy.options(&bank.database.options());
    let _connection = PgConnection::connect_with(&options).await.unwrap();
    let (connections, connecting) = (bank.proxy.connections(), bank.proxy.round_trips());
    bank.proxy.reset_round_trips();

    let function = bank.local("payments").function_name("payments");
    let mut function = function.start().await.unwrap();
    assert_eq!(failures(&function.invoke(&event([payment(1)])).await), NONE);
    // The set-up (16), the claim, the COMMIT and the check of the name. The handler prepares two statements and runs three.
    assert_eq!(bank.proxy.round_trips(), connecting + 16 + 3 + 5);

    bank.proxy.set_delay(Duration::ZERO);
    bank.proxy.reset_round_trips();
    assert_eq!(failures(&function.invoke(&event([payment(2)])).await), NONE);
    assert_eq!(bank.proxy.round_trips(), 2 + 3);
    assert_eq!(bank.proxy.connections(), connections + 1);
    assert_booked_once(&mut bank, 1..=2).await;
}
