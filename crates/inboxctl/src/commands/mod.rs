//! The commands other than `doctor`, `verify` and `ui`. Most of them call `lambda-inbox-functions`,
//! in this process or on Lambda, and print the response as text or JSON.

pub(crate) mod calls;
pub(crate) mod causes;
pub(crate) mod discard;
mod dlq;
pub(crate) mod env;
pub(crate) mod explain;
pub(crate) mod failures;
pub(crate) mod forget;
pub(crate) mod init;
pub(crate) mod key;
pub(crate) mod migrate;
pub(crate) mod outbox;
pub(crate) mod parked;
pub(crate) mod pause;
pub(crate) mod prune;
pub(crate) mod redrive;
pub(crate) mod release;
pub(crate) mod reopen;
pub(crate) mod sandbox;
pub(crate) mod status;
