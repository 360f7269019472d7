//! The addresses of queues and topics. Public for our other crates, and not stable.

use lambda_inbox_connect::{Arn, facts, table};
use std::env::var;

/// The ARN of a queue or a topic. A queue's URL is read too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub(crate) partition: String,
    pub is_queue: bool,
    pub region: String,
    pub(crate) account: String,
    pub name: String,
}

impl Address {
    /// Reads an ARN, or a queue's URL.
    pub fn parse(text: &str) -> Option<Self> {
        let address = match Arn::parse(text) {
            Some(arn) if matches!(arn.service, "sqs" | "sns") && !arn.resource.contains(':') => {
                Self {
                    partition: arn.partition.to_owned(),
                    is_queue: arn.service == "sqs",
                    region: arn.region.to_owned(),
                    account: arn.account.to_owned(),
                    name: arn.resource.to_owned(),
                }
            }
            _ => Self::of_url(text)?,
        };
        let Self {
            partition,
            region,
            account,
            name,
            ..
        } = &address;
        let is_whole = [partition, region, account, name]
            .iter()
            .all(|part| !part.is_empty());
        is_whole.then_some(address)
    }

    /// `https://sqs.region.amazonaws.com/account/name`, or an emulator's URL, which may lack the region.
    fn of_url(url: &str) -> Option<Self> {
        let (_, path) = host_and_path(url)?;
        let mut path = path.trim_end_matches('/').rsplit('/');
        let (name, account) = (path.next()?, path.next()?);
        let region = region_of(url).map(str::to_owned);
        let ours = || var(table::AWS_REGION.name).or_else(|_| var(table::AWS_DEFAULT_REGION.name));
        let region = region.or_else(|| ours().ok())?;
        let partition = match region.split('-').collect::<Vec<_>>()[..] {
            ["cn", ..] => "aws-cn",
            ["us", "gov", ..] => "aws-us-gov",
            _ => "aws",
        };
        Some(Self {
            partition: partition.to_owned(),
            is_queue: true,
            region,
            account: account.to_owned(),
            name: name.to_owned(),
        })
    }

    pub fn arn(&self) -> String {
        let Self {
            partition,
            is_queue,
            region,
            account,
            name,
        } = self;
        let service = if *is_queue { "sqs" } else { "sns" };
        format!("arn:{partition}:{service}:{region}:{account}:{name}")
    }

    /// How large a request may be, and so a message with its attributes, unless its `MaximumMessageSize` was changed.
    pub(crate) fn bytes_max(&self) -> usize {
        match self.is_queue {
            true => facts::MESSAGE_BYTES_MAX,
            false => facts::TOPIC_BYTES_DEFAULT,
        }
    }

    /// Whether it keeps the order of each message group.
    pub(crate) fn is_fifo(&self) -> bool {
        self.name.ends_with(facts::FIFO_SUFFIX)
    }
}

/// The region that a URL or any ARN names.
pub fn region_of(text: &str) -> Option<&str> {
    match host_and_path(text) {
        Some((host, _)) => host.split(['.', ':']).find(|label| is_region(label)),
        None => Some(Arn::parse(text)?.region),
    }
}

/// The name at the end of a URL or an ARN.
pub fn name_of(text: &str) -> &str {
    text.rsplit(['/', ':']).next().unwrap_or(text)
}

/// `None` if it is no URL.
pub fn host_and_path(url: &str) -> Option<(&str, &str)> {
    let rest = url.strip_prefix("https://");
    let rest = rest.or_else(|| url.strip_prefix("http://"))?;
    Some(rest.split_once('/').unwrap_or((rest, "")))
}

/// `eu-central-1`, `us-gov-west-1`, `eusc-de-east-1`.
fn is_region(label: &str) -> bool {
    let parts: Vec<&str> = label.split('-').collect();
    let [area, middle @ .., number] = &parts[..] else {
        return false;
    };
    let is_word = |part: &&str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_lowercase());
    let is_number = !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
    (area.len() == 2 || *area == "eusc")
        && is_word(area)
        && !middle.is_empty()
        && middle.iter().all(is_word)
        && is_number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queues_url_and_its_arn_are_the_same_address() {
        for (url, arn) in [
            (
                "https://sqs.eu-central-1.amazonaws.com/111122223333/orders.fifo",
                "arn:aws:sqs:eu-central-1:111122223333:orders.fifo",
            ),
            (
                "https://sqs.cn-north-1.amazonaws.com.cn/111122223333/orders",
                "arn:aws-cn:sqs:cn-north-1:111122223333:orders",
            ),
            (
                "https://vpce-0a1-b2c.sqs.us-gov-west-1.vpce.amazonaws.com/111122223333/orders",
                "arn:aws-us-gov:sqs:us-gov-west-1:111122223333:orders",
            ),
            (
                "http://sqs.eu-west-3.localhost.localstack.cloud:4566/000000000000/orders",
                "arn:aws:sqs:eu-west-3:000000000000:orders",
            ),
        ] {
            let address = Address::parse(url).unwrap();
            assert_eq!(address.arn(), arn);
            assert_eq!(Address::parse(arn), Some(address));
        }
    }

    #[test]
    fn everything_else_is_no_address() {
        for text in [
            "",
            "orders",
            "https://sqs.eu-central-1.amazonaws.com/orders",
            "arn:aws:sqs:eu-central-1:111122223333:",
            "arn:aws:lambda:eu-central-1:111122223333:orders",
            "arn:aws:sns:eu-central-1:111122223333:topic:subscription",
        ] {
            assert_eq!(Address::parse(text), None, "{text}");
        }
    }
}
