//! What a handler gets as a message's body.

use serde::Deserialize;
use serde_json::Value;

/// A message's body is its number. A record of DynamoDB has it as a text in its new image.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Number(pub(crate) usize);

impl TryFrom<Value> for Number {
    type Error = serde_json::Error;

    fn try_from(body: Value) -> Result<Self, Self::Error> {
        match body["dynamodb"]["NewImage"]["body"]["S"].as_str() {
            Some(text) => serde_json::from_str(text).map(Self),
            None => serde_json::from_value(body).map(Self),
        }
    }
}
