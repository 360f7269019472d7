//! The way to SQS, and what we say if a call fails.

use crate::address::Address;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use lambda_inbox_connect::{aws, chain};
use std::collections::HashMap;
use std::error::Error;
use std::sync::{Mutex, PoisonError};

/// The service's name in the variables that name an endpoint.
pub const SERVICE: &str = "SQS";

/// Most often the function is in a private network without an endpoint for SQS: then nothing refuses, and nothing answers.
pub(crate) const NO_WAY: &str =
    "SQS does not answer; does the function's network have an endpoint for it?";

/// The process's client for a region. It keeps its connections.
pub(super) fn client(region: &str) -> Client {
    static CLIENTS: Mutex<Option<HashMap<String, Client>>> = Mutex::new(None);
    let mut clients = CLIENTS.lock().unwrap_or_else(PoisonError::into_inner);
    let client = clients.get_or_insert_default().entry(region.to_owned());
    let client = client.or_insert_with(|| Client::new(&aws::config(region.to_owned(), SERVICE)));
    client.clone()
}

/// A queue's URL. SQS reads the account and the name from it; the request goes to the client's own endpoint.
pub(super) fn url(queue: &Address) -> String {
    let Address {
        region,
        account,
        name,
        ..
    } = queue;
    let endpoint = aws::endpoint_from_env(SERVICE)
        .unwrap_or_else(|| format!("https://sqs.{region}.{}", aws::domain(region)));
    format!("{}/{account}/{name}", endpoint.trim_end_matches('/'))
}

/// Keeps only texts of the SDK's error, because it may hold the whole response.
pub fn text<E>(error: &SdkError<E>) -> String
where
    E: ProvideErrorMetadata + Error + 'static,
{
    let whole = chain(error);
    #[cfg(feature = "poll")]
    if whole.contains(aws::NO_CREDENTIALS) {
        return aws::NO_CREDENTIALS.into();
    }
    match (error, error.code(), error.message()) {
        (SdkError::DispatchFailure(_) | SdkError::TimeoutError(_), ..) => {
            format!("{NO_WAY} ({whole})")
        }
        (_, Some(code), Some(message)) => format!("{code}: {message}"),
        _ => whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queues_url_has_the_domain_of_its_partition() {
        for expected in [
            "https://sqs.us-gov-east-1.amazonaws.com/111122223333/orders",
            "https://sqs.cn-northwest-1.amazonaws.com.cn/111122223333/orders",
            "https://sqs.eusc-de-east-1.amazonaws.eu/111122223333/orders",
        ] {
            assert_eq!(url(&Address::parse(expected).unwrap()), expected);
        }
    }
}
