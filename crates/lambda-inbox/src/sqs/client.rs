//! Creates the SQS clients, and turns their errors into log messages.

use crate::address::Address;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use lambda_inbox_connect::{aws, chain};
use std::collections::HashMap;
use std::error::Error;
use std::sync::{Mutex, PoisonError};

/// The name of the service in environment variables such as `AWS_ENDPOINT_URL_SQS`.
pub const SERVICE: &str = "SQS";

/// The error message for a request that gets no response. The usual cause is a function in a
/// private network without a VPC endpoint for SQS, whose requests time out instead of being
/// rejected.
pub(crate) const SQS_UNREACHABLE: &str =
    "SQS does not answer; does the function's network have an endpoint for it?";

/// Returns the client for a region. The whole process shares it, so that connections are reused.
pub(super) fn client(region: &str) -> Client {
    static CLIENTS: Mutex<Option<HashMap<String, Client>>> = Mutex::new(None);
    let mut clients = CLIENTS.lock().unwrap_or_else(PoisonError::into_inner);
    let client = clients.get_or_insert_default().entry(region.to_owned());
    let client = client.or_insert_with(|| Client::new(&aws::config(region.to_owned(), SERVICE)));
    client.clone()
}

/// Builds a queue URL. SQS reads only the account and the queue name from it, because the request
/// itself is sent to the client's own endpoint.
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

/// Returns a description of an SDK error. Use this instead of keeping the error itself, which may
/// contain the whole response.
pub fn text<E>(error: &SdkError<E>) -> String
where
    E: ProvideErrorMetadata + Error + 'static,
{
    let full_message = chain(error);
    #[cfg(feature = "poll")]
    if full_message.contains(aws::NO_CREDENTIALS) {
        return aws::NO_CREDENTIALS.into();
    }
    match (error, error.code(), error.message()) {
        (SdkError::DispatchFailure(_) | SdkError::TimeoutError(_), ..) => {
            format!("{SQS_UNREACHABLE} ({full_message})")
        }
        (_, Some(code), Some(message)) => format!("{code}: {message}"),
        _ => full_message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queues_url_has_the_domain_of_its_partition() {
        // A developer's shell may point to an emulator, which replaces the domain.
        let on_emulator = aws::endpoint_from_env(SERVICE)
            .map(|endpoint| format!("{}/111122223333/orders", endpoint.trim_end_matches('/')));
        for on_aws in [
            "https://sqs.us-gov-east-1.amazonaws.com/111122223333/orders",
            "https://sqs.cn-northwest-1.amazonaws.com.cn/111122223333/orders",
            "https://sqs.eusc-de-east-1.amazonaws.eu/111122223333/orders",
        ] {
            let expected = on_emulator.as_deref().unwrap_or(on_aws);
            assert_eq!(url(&Address::parse(on_aws).unwrap()), expected);
        }
    }
}
