//! What a handler does for one message, as data: it can be printed, shortened and run again.

use crate::act::{Act, Expected};

/// What the handler does with an SQL error.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Errors {
    Returned,
    /// In an error of its own with `#[error(transparent)]`.
    Transparent,
    Anyhow,
    AnyhowContext,
    /// Ignored: the handler goes on.
    Swallowed,
}

/// How a nested transaction ends.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum End {
    Commit,
    Rollback,
    Drop,
    Forget,
    /// A timeout drops the future that holds it.
    Cancel {
        milliseconds: u64,
    },
    /// The future of its commit is dropped while it waits for the server. A timeout rarely hits that moment.
    CancelCommit,
    /// It runs in `lambda_inbox::nested`, and not in sqlx's `begin()`.
    Ours,
    /// The same, and its future is dropped after it has waited so often.
    CancelOurs {
        waits: u8,
    },
}

#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Stores the message's effect. Each program has this step once.
    Effect,
    /// Publishes to a group of a FIFO queue, and notes the id in the same transaction.
    Publish {
        group: u8,
    },
    Sql(&'static Act, Errors),
    /// `SELECT *` from a table that gets another column between two invocations.
    ReadAllColumns(Errors),
    /// Another transaction is in the way the first time, in each delivery. The second run works.
    Conflict(Errors),
    /// sqlx's guard of an advisory lock, released or only dropped.
    Guard {
        released: bool,
    },
    /// Reads the first of many rows and drops the stream of the others.
    FirstRow,
    /// A timeout drops the future of a query while the server works on it.
    CutOff {
        milliseconds: u64,
    },
    /// Begins a COPY and drops it.
    Copy,
    Nested {
        steps: Vec<Step>,
        end: End,
        /// The handler ignores an error of the whole nested transaction, unless a commit was cancelled.
        swallowed: bool,
    },
    Panic,
    /// Waits in the handler, past every deadline.
    Sleep,
}

#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub(crate) steps: Vec<Step>,
    /// After this many receives the handler does nothing but to store the effect.
    pub(crate) receives: u32,
}

impl Program {
    pub(crate) fn expected(&self) -> Expected {
        worst(&self.steps)
    }

    pub(crate) fn meets_conflicts(&self) -> bool {
        any(&self.steps, &|step| matches!(step, Step::Conflict(_)))
    }

    pub(crate) fn hangs(&self) -> bool {
        any(&self.steps, &Step::hangs)
    }
}

/// Whether a step is like this, nested ones included.
pub(crate) fn any(steps: &[Step], is: &dyn Fn(&Step) -> bool) -> bool {
    steps
        .iter()
        .any(|step| is(step) || matches!(step, Step::Nested { steps, .. } if any(steps, is)))
}

fn worst(steps: &[Step]) -> Expected {
    let expected = steps.iter().map(Step::expected);
    expected.max().unwrap_or(Expected::Once)
}

impl Step {
    pub(crate) fn hangs(&self) -> bool {
        let hangs = |name| ["server-sleep", "row-wait"].contains(&name);
        matches!(self, Self::Sleep) || matches!(self, Self::Sql(act, _) if hangs(act.name))
    }

    /// Whether a nested transaction may fail to begin, here or later: after an ignored error, or if it is cancelled.
    pub(crate) fn may_not_begin(&self) -> bool {
        match self {
            Self::Sql(_, errors) | Self::ReadAllColumns(errors) | Self::Conflict(errors) => {
                *errors == Errors::Swallowed
            }
            Self::Nested { end, swallowed, .. } => {
                *swallowed || matches!(end, End::Cancel { .. } | End::CancelOurs { .. })
            }
            Self::Effect
            | Self::Publish { .. }
            | Self::Guard { .. }
            | Self::FirstRow
            | Self::CutOff { .. }
            | Self::Copy
            | Self::Panic
            | Self::Sleep => false,
        }
    }

    /// Whether it takes a lock that other messages may wait for.
    pub(crate) fn locks(&self) -> bool {
        matches!(self, Self::Guard { .. })
            || matches!(self, Self::Sql(act, _) if act.name == "advisory-lock")
    }

    pub(crate) fn ends_the_transaction(&self) -> bool {
        self.sql()
            .is_some_and(|sql| sql.starts_with("COMMIT") || sql.starts_with("ROLLBACK"))
    }

    pub(crate) fn resets_settings(&self) -> bool {
        self.sql() == Some("RESET ALL")
    }

    /// Its SQL text, if it is nothing but that.
    pub(crate) fn sql(&self) -> Option<&'static str> {
        if let Self::Sql(act, _) = self {
            Some(act.sql)
        } else {
            None
        }
    }

    /// The steps of a nested transaction that is committed, or fails the whole handler.
    pub(crate) fn committed(&mut self) -> Option<&mut Vec<Self>> {
        if let Self::Nested {
            steps,
            end: End::Commit | End::Ours,
            swallowed: false,
        } = self
        {
            Some(steps)
        } else {
            None
        }
    }

    fn expected(&self) -> Expected {
        match self {
            Self::Effect | Self::Publish { .. } | Self::FirstRow | Self::CutOff { .. } => {
                Expected::Once
            }
            Self::Sql(act, _) => act.expected,
            // The inbox runs these again, but only if it hears of the error.
            Self::ReadAllColumns(Errors::Swallowed) | Self::Conflict(Errors::Swallowed) => {
                Expected::OnceOrDead
            }
            Self::ReadAllColumns(_) | Self::Conflict(_) => Expected::Once,
            Self::Guard { .. } | Self::Copy | Self::Panic | Self::Sleep => Expected::OnceOrDead,
            Self::Nested {
                steps,
                end,
                swallowed,
            } => match (end, steps.as_slice()) {
                // Trying something that may fail is what a nested transaction is for.
                (End::Rollback, [Self::Sql(act, Errors::Swallowed)]) if act.name == "error" => {
                    Expected::Once
                }
                (End::CancelOurs { .. }, steps)
                    if steps.iter().all(|it| matches!(it, Self::Publish { .. })) =>
                {
                    Expected::Once
                }
                (End::Commit | End::Rollback | End::Ours, _) if !swallowed => worst(steps),
                _ => worst(steps).max(Expected::OnceOrDead),
            },
        }
    }
}
