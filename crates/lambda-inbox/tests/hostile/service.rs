//! The consumer of a case, and the bodies of its messages, whoever delivers them.

use crate::case::{Case, Kind};
use crate::handler::{BulkPerformer, Performer};
use lambda_inbox::{InboxBuilder, InboxService};
use serde_json::json;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Real time, so that a handler that hangs costs little of it.
pub(crate) const FUNCTION_TIMEOUT: Duration = Duration::from_secs(2);
const SETTLE_MARGIN: Duration = Duration::from_millis(300);
const RESERVE: Duration = Duration::from_millis(400);
const CLAIM_WAIT: Duration = Duration::from_millis(50);

const STATEMENT: &str = "
    INSERT INTO public.effect (message, steps)
    SELECT (sent ->> 'message')::int,
           CASE WHEN receive_count <= (sent ->> 'receives')::bigint
                THEN ARRAY (SELECT jsonb_array_elements_text(sent -> 'steps')) ELSE '{}' END
    FROM fresh, coalesce((body #>> '{dynamodb,NewImage,body,S}')::jsonb, body) AS sent";

/// All that the inbox said, with the MessageId, in order.
pub(crate) type Verdicts = Arc<Mutex<Vec<(String, String)>>>;

pub(crate) fn body(case: &Case, number: usize) -> String {
    if case.kind != Kind::Statement {
        return number.to_string();
    }
    let program = &case.messages[number].program;
    let steps = program.steps.iter().enumerate();
    let steps = steps.filter_map(|(index, step)| {
        let sql = step.sql()?;
        Some(sql.replace("{n}", &index.to_string()))
    });
    let steps: Vec<String> = steps.collect();
    json!({ "message": number, "receives": program.receives, "steps": steps }).to_string()
}

pub(crate) fn service(
    case: &Case,
    patience: u32,
    inbox: InboxBuilder,
    verdicts: Verdicts,
) -> InboxService {
    let began = Instant::now();
    let inbox = inbox
        .connections(case.connections)
        .one_flush(case.one_flush)
        .claim_wait(CLAIM_WAIT * patience)
        .settle_margin(SETTLE_MARGIN * patience)
        .reserve(RESERVE * patience)
        .on_outcome(move |report| {
            let seconds = began.elapsed().as_secs_f32();
            let id = report.message_id.clone().unwrap_or_default();
            let reason = report.reason.as_deref().unwrap_or_default();
            let text = format!("after {seconds:.1} s {:?} {reason}", report.outcome);
            verdicts.lock().unwrap().push((id, text));
        })
        .build()
        .unwrap();
    let performer = Performer::new(case.clone());
    match case.kind {
        Kind::PerMessage { .. } => inbox.handler(performer),
        Kind::Bulk { names } => inbox.bulk_handler(BulkPerformer { performer, names }),
        Kind::Statement => inbox.statement(STATEMENT).unwrap(),
    }
}

pub(crate) fn of_numbers(
    verdicts: &Verdicts,
    ids: &HashMap<String, usize>,
) -> Vec<(usize, String)> {
    let verdicts = verdicts.lock().unwrap();
    let verdicts = verdicts.iter().map(|(id, text)| (ids[id], text.clone()));
    verdicts.collect()
}
