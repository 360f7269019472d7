//! The values that the inbox stores under a Redis key, and the commands that change them. The Node
//! and Python packages write the same values.
//!
//! A key holds `claim:<token>` while a handler may run, and `done:<fingerprint>` afterwards. Both
//! values expire. The expiry is sent as a duration, so the clocks of the function and the server
//! need not agree.
//!
//! Each step that writes is one call of `step.lua`. If the key is absent or holds this delivery's
//! claim, the script writes the new value, or deletes the key to release the claim. Otherwise it
//! returns the current value and changes nothing. Any step can therefore be repeated safely.
//!
//! The script deletes the key before it writes `done:<fingerprint>`, so that the write succeeds
//! even if the server is out of memory. This works because Redis checks the memory limit only on a
//! script's first write, and always allows a DEL.
//!
//! The script is sent with EVAL rather than EVALSHA, because a new primary may not have cached it.

use crate::expiring;
use lambda_inbox_store::{Entry, StoredFingerprint};
use redis::Cmd;
use std::time::Duration;

const SCRIPT: &str = include_str!("step.lua");

/// An operation on one key.
#[derive(Clone, Copy)]
pub(super) enum Step {
    /// Reads the key without changing it. An absent key results in [`Reply::AbsentOrUnrecognized`].
    Read,
    /// Claims the key for this long, or renews this delivery's claim.
    Claim(Duration),
    /// Marks the message as done, and keeps the key for this long.
    Mark(Duration),
    /// Deletes this delivery's claim.
    Release,
}

/// The result of a [`Step`].
pub(super) enum Reply {
    /// The step was applied.
    Ok,
    /// Another delivery has claimed the key.
    Busy,
    /// The message is marked as done, with this fingerprint of its body.
    Done(StoredFingerprint),
    /// The key holds a value that no inbox wrote or, for `Step::Read`, does not exist.
    AbsentOrUnrecognized,
}

impl Step {
    /// Builds the command for an entry's key. `token` identifies the claim of this delivery.
    pub(super) fn command(self, entry: &Entry, token: &str) -> Cmd {
        let name = expiring::key_name(&entry.consumer, &entry.key);
        let claim = format!("claim:{token}");
        let (value, ttl) = match self {
            Self::Read => return Cmd::get(name),
            Self::Claim(ttl) => (claim.clone(), ttl),
            Self::Mark(ttl) => {
                let fingerprint = hex::encode(entry.fingerprint.as_bytes());
                (format!("done:{fingerprint}"), ttl)
            }
            Self::Release => (String::new(), Duration::ZERO),
        };
        let mut command = redis::cmd("EVAL");
        command.arg(SCRIPT).arg(1).arg(name);
        command.arg(claim).arg(value);
        // Add one millisecond, because Redis rejects an expiry of zero.
        command.arg((ttl.as_millis() + 1).to_string());
        command
    }
}

impl Reply {
    /// Parses the script's return value, or the value of a key.
    pub(super) fn parse(text: &str) -> Self {
        match text.split_once(':') {
            None if text == "ok" => Self::Ok,
            Some(("claim", _)) => Self::Busy,
            Some(("done", digits)) => hex::decode(digits)
                .map_or(Self::AbsentOrUnrecognized, |bytes| Self::Done(bytes.into())),
            _ => Self::AbsentOrUnrecognized,
        }
    }
}
