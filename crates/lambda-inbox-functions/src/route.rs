//! Tests whether the function's network has a route to SQS or SNS.

use crate::error::FunctionError;
use lambda_inbox_connect::aws::{domain, endpoint_from_env};
use std::time::Duration;
use tokio::net::TcpStream;

/// In a private network without a VPC endpoint, a connection hangs instead of being refused.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails unless the service of each destination, a queue's or topic's ARN, can be reached.
pub(crate) async fn check_routes(destinations: &[String]) -> Result<(), FunctionError> {
    for arn in destinations {
        if let [_, _, service, region, ..] = arn.split(':').collect::<Vec<_>>()[..]
            && !reaches(service, region).await
        {
            return Err(FunctionError::NoRoute(arn.clone()));
        }
    }
    Ok(())
}

/// Returns whether a TCP connection to `service`, such as `sqs`, can be opened.
pub(crate) async fn reaches(service: &str, region: &str) -> bool {
    let endpoint = endpoint_from_env(&service.to_uppercase())
        .unwrap_or_else(|| format!("https://{service}.{region}.{}", domain(region)));
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("https", &endpoint));
    let host = rest.split('/').next().unwrap_or_default();
    let port = if scheme == "http" { 80 } else { 443 };
    let address = match host.contains(':') {
        true => host.to_owned(),
        false => format!("{host}:{port}"),
    };
    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
    matches!(connecting.await, Ok(Ok(_)))
}
