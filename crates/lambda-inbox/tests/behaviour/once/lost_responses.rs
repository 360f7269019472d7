//! `not_done` leaves the outcome unknown if a real client has lost the response.

use super::retries::attempt;
use crate::support::World;
use lambda_inbox::Outcome::{Failed, Processed};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{CallError, once};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;

/// What the server does with a request, and whether the client can be sure that it has not acted.
const FAULTS: [(&str, bool); 6] = [
    ("refuse", true),
    ("429", true),
    ("503", false),
    ("close", false),
    ("truncate", false),
    ("hang", false),
];

/// Starts a server with this fault, and returns its URL and the timeout that a client should use.
fn serve(fault: &'static str) -> (String, Duration) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    if fault == "refuse" {
        // The socket keeps the port, without listening, until the test ends.
        tokio::spawn(async move {
            let _socket = socket;
            std::future::pending::<()>().await;
        });
        return (url, Duration::from_secs(60));
    }
    let listener = socket.listen(1).unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_u8().await.unwrap();
        let response = match fault {
            "close" | "hang" => String::new(),
            "truncate" => "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}".to_owned(),
            status => format!("HTTP/1.1 {status} Error\r\ncontent-length: 2\r\n\r\n{{}}"),
        };
        stream.write_all(response.as_bytes()).await.unwrap();
        if fault != "hang" {
            stream.shutdown().await.unwrap();
        }
        let _ = stream.read_to_end(&mut Vec::new()).await;
    });
    let millis = if fault == "hang" { 200 } else { 60_000 };
    (url, Duration::from_millis(millis))
}

async fn reqwest_error(fault: &'static str) -> reqwest::Error {
    let (url, timeout) = serve(fault);
    let client = reqwest::Client::builder().no_proxy().timeout(timeout);
    let request = client.build().unwrap().post(url);
    let body = async { request.send().await?.error_for_status()?.text().await };
    body.await.unwrap_err()
}

#[tokio::test]
async fn reqwest_is_not_done_only_after_a_refusal() {
    for (fault, expected) in FAULTS {
        let plain = CallError::not_done(reqwest_error(fault).await);
        let wrapped = CallError::not_done(anyhow::Error::from(reqwest_error(fault).await));
        for error in [plain, wrapped] {
            assert_eq!(error.is_not_done(), expected, "{fault}: {error:?}");
        }
    }
}

#[tokio::test]
async fn a_check_that_could_not_connect_does_not_repeat_the_call() {
    let world = World::new().await;
    let (outcome, _) = attempt(&world, async |tx: &PgConnection| {
        once(tx, "refund", &[500], async { Err("status 504".into()) })
            .check_after(Duration::ZERO)
            .await?;
        Ok(())
    })
    .await;
    assert_eq!(outcome, Failed);
    // The service has answered in the second case, so it is the handler that classifies the status.
    for (fault, expected) in [("refuse", Failed), ("404", Processed)] {
        let (outcome, reason) = attempt(&world, async move |tx: &PgConnection| {
            once(tx, "refund", &[500], async { Ok("re_2".to_owned()) })
                .check(async { Err(CallError::not_done(reqwest_error(fault).await)) })
                .check_after(Duration::ZERO)
                .await?;
            Ok(())
        })
        .await;
        assert_eq!(outcome, expected, "{fault}: {reason}");
        assert_eq!(reason.contains("could not connect"), outcome == Failed);
    }
}

#[cfg(feature = "sqs")]
#[tokio::test]
async fn the_aws_sdk_is_not_done_only_after_a_refusal() {
    use aws_sdk_sqs::config::{Builder, Credentials, retry::RetryConfig, timeout::TimeoutConfig};
    let defaults = lambda_inbox_connect::aws::config("eu-central-1".to_owned(), "SQS");
    for set_timeout in [
        |timeout| TimeoutConfig::builder().operation_timeout(timeout),
        |timeout| TimeoutConfig::builder().read_timeout(timeout),
    ] {
        for (fault, expected) in FAULTS {
            let (url, timeout) = serve(fault);
            let config = Builder::from(&defaults)
                .endpoint_url(&url)
                .credentials_provider(Credentials::new("test", "test", None, None, "test"))
                .retry_config(RetryConfig::disabled())
                .timeout_config(TimeoutConfig::disabled())
                .timeout_config(set_timeout(timeout).build());
            let client = aws_sdk_sqs::Client::from_conf(config.build());
            let sent = client.send_message().queue_url(url).message_body("hello");
            let error = CallError::not_done(sent.send().await.unwrap_err());
            assert_eq!(error.is_not_done(), expected, "{fault}: {error:?}");
        }
    }
}

#[tokio::test]
async fn a_socket_is_not_done_only_if_it_cannot_connect() {
    for (fault, expected) in [("refuse", true), ("close", false), ("hang", false)] {
        let (url, timeout) = serve(fault);
        let exchange = async {
            let mut stream = tokio::net::TcpStream::connect(&url["http://".len()..]).await?;
            stream.write_u8(1).await?;
            stream.read_u8().await
        };
        let error = match tokio::time::timeout(timeout, exchange).await {
            Ok(result) => CallError::not_done(result.unwrap_err()),
            Err(elapsed) => CallError::not_done(elapsed),
        };
        assert_eq!(error.is_not_done(), expected, "{fault}: {error:?}");
    }
}
