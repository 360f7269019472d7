//! Programs and cases in words, for whoever reads a failure.

use crate::case::{Case, Kind, Sent};
use crate::program::{End, Errors, Step};
use std::fmt::{self, Display, Formatter};

impl Display for Case {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::PerMessage { .. } if self.source.is_some() => "a handler for each message",
            Kind::PerMessage { fifo: false } => "a handler for each message, standard queue",
            Kind::PerMessage { fifo: true } => "a handler for each message, FIFO queue",
            Kind::Bulk { names: false } => "a bulk handler",
            Kind::Bulk { names: true } => "a bulk handler that names the message that failed",
            Kind::Statement => "one SQL statement, with the steps in a trigger",
        };
        let (connections, batch) = (self.connections, self.batch_size);
        write!(f, "{kind}, connections: {connections}, batch size: {batch}")?;
        if let Some(source) = self.source {
            write!(f, ", from {source}")?;
        }
        if let Some(bad) = self.bad_releases {
            let how = if bad.lack_a_column {
                "lack a column"
            } else {
                "fail"
            };
            write!(
                f,
                ", two releases {how}, the first for {} invocations",
                bad.invocations
            )?;
        }
        if self.bisects() {
            write!(f, ", with bisecting")?;
        }
        if self.retries_too_early() {
            write!(f, ", parked records also run before the handler is mended")?;
        }
        if self.duplicates {
            write!(f, ", some messages are delivered again")?;
        }
        if self.publishes {
            write!(f, ", effects are published")?;
        }
        if self.one_flush {
            write!(f, ", one flush")?;
        }
        if self.forgets {
            write!(f, ", a key is forgotten")?;
        }
        for (number, sent) in self.messages.iter().enumerate() {
            write!(f, "\n  message {number}{sent}")?;
        }
        Ok(())
    }
}

impl Display for Sent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, " (group {}): ", self.group)?;
        steps(f, &self.program.steps)?;
        match self.program.receives {
            u32::MAX => Ok(()),
            receives => write!(f, " [after {receives} receives: only stores its effect]"),
        }
    }
}

fn steps(f: &mut Formatter<'_>, steps: &[Step]) -> fmt::Result {
    for (index, step) in steps.iter().enumerate() {
        let comma = if index > 0 { ", " } else { "" };
        write!(f, "{comma}{step}")?;
    }
    Ok(())
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Effect => write!(f, "store the effect"),
            Self::Publish { group } => write!(f, "publish to group {group}"),
            Self::Sql(act, errors) => write!(f, "`{}`{errors}", act.sql),
            Self::ReadAllColumns(errors) => write!(f, "`SELECT *` of a changing table{errors}"),
            Self::Conflict(errors) => write!(f, "meet a serialisation failure once{errors}"),
            Self::Guard { released: true } => write!(f, "take and release a PgAdvisoryLock"),
            Self::Guard { released: false } => {
                write!(f, "take a PgAdvisoryLock and drop its guard")
            }
            Self::FirstRow => write!(f, "read the first of many rows"),
            Self::CutOff { milliseconds } => {
                write!(f, "cut off a slow query after {milliseconds} ms")
            }
            Self::Copy => write!(f, "begin a COPY and drop it"),
            Self::Panic => write!(f, "panic"),
            Self::Sleep => write!(f, "sleep past the deadline"),
            Self::Nested {
                steps: inner,
                end,
                swallowed,
            } => {
                let is_ours = matches!(end, End::Ours | End::CancelOurs { .. });
                write!(f, "{}() {{ ", if is_ours { "nested" } else { "begin" })?;
                steps(f, inner)?;
                write!(f, " }} {end}")?;
                write!(
                    f,
                    "{}",
                    if *swallowed {
                        " (errors swallowed)"
                    } else {
                        ""
                    }
                )
            }
        }
    }
}

impl Display for End {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Commit => write!(f, "commit().await"),
            Self::Rollback => write!(f, "rollback().await"),
            Self::Ours => write!(f, "awaited"),
            Self::CancelOurs { waits } => write!(f, "cancelled after {waits} waits"),
            Self::Drop => write!(f, "dropped"),
            Self::Forget => write!(f, "forgotten"),
            Self::Cancel { milliseconds } => write!(f, "cancelled after {milliseconds} ms"),
            Self::CancelCommit => write!(f, "cancelled in its commit"),
        }
    }
}

impl Display for Errors {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Returned => "",
            Self::Transparent => " (error in a transparent one)",
            Self::Anyhow => " (error through anyhow)",
            Self::AnyhowContext => " (error through anyhow, with a context)",
            Self::Swallowed => " (error swallowed)",
        })
    }
}
