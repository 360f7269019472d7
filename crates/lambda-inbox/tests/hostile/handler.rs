//! The handlers that the inbox calls. They look up the message's program and run it.

use crate::case::Case;
use crate::number::Number;
use crate::perform::{Conflicts, Done, Run};
use crate::program::Program;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{BulkError, BulkHandler, Handler, HandlerError, Message};
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// The handler of a whole case.
pub(crate) struct Performer {
    case: Case,
    conflicts: Conflicts,
}

impl Performer {
    pub(crate) fn new(case: Case) -> Self {
        Self {
            case,
            conflicts: Conflicts::default(),
        }
    }

    async fn perform(
        &self,
        message: &Message<Number>,
        names: &AtomicUsize,
        conn: &mut PgConnection,
    ) -> Done {
        let sent = &self.case.messages[message.body.0];
        let Program { steps, receives } = &sent.program;
        let run = Run {
            message,
            tells: self.case.publishes.then_some(sent.group),
            receives: message.receive_count().get(),
            conflicts: &self.conflicts,
            names,
            is_committing: AtomicBool::new(false),
        };
        // People mend their handler before they redrive.
        let is_redriven = message
            .record()
            .message_attributes
            .contains_key("inbox-redrive");
        if is_redriven || run.receives > *receives {
            return run.store_effect(conn).await;
        }
        run.steps(steps, conn).await
    }
}

impl Handler<Number> for Performer {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<Number>,
        conn: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        Ok(self.perform(message, &AtomicUsize::new(0), conn).await?)
    }
}

/// The same for each kind of bulk handler.
pub(crate) struct BulkPerformer {
    pub(crate) performer: Performer,
    pub(crate) names: bool,
}

impl BulkHandler<Number> for BulkPerformer {
    type Error = BulkError;

    async fn handle(
        &self,
        messages: &[Message<Number>],
        conn: &mut PgConnection,
    ) -> Result<(), BulkError> {
        let names = AtomicUsize::new(0);
        for message in messages {
            match self.performer.perform(message, &names, conn).await {
                Err(error) if self.names => {
                    return Err(BulkError::messages([(message, error.into())]));
                }
                done => done?,
            }
        }
        Ok(())
    }
}
