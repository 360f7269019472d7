//! Works out the queue settings that the doctor advises for an inbox consumer.

use super::plan::Plan;
use crate::doctor::Setting;
use crate::doctor::parts::{Environment, Mapping, Redrive};
use crate::doctor::rules::propose_settings;
use lambda_inbox_connect::table::{POISON_RETRY_S, REPORT_BATCH_ITEM_FAILURES, RETRY_PAUSE_MAX_S};
use std::time::Duration;

/// The timeout to assume if it is unknown, which is the longest of an ordinary function.
const ASSUMED_TIMEOUT: Duration = Duration::from_secs(900);

pub(super) struct Advice {
    pub(super) is_fifo: bool,
    pub(super) visibility: Duration,
    pub(super) receives: u64,
}

/// Asks the doctor's rules about the mapping as an inbox consumer's, with an assumption in place of
/// each unknown value.
pub(super) fn advise(
    plan: &mut Plan,
    mapping: &Mapping,
    function: &str,
    label: &str,
    is_fifo_if_unknown: bool,
) -> Result<Advice, String> {
    let is_fifo = mapping.queue.is_fifo.unwrap_or(is_fifo_if_unknown);
    if mapping.queue.is_fifo.is_none() && !is_fifo {
        plan.assumed.insert(format!(
            "{label} is a standard queue; --fifo can override it"
        ));
    }
    if mapping.function.timeout.is_none() {
        let seconds = ASSUMED_TIMEOUT.as_secs();
        plan.assumed.insert(format!(
            "the Timeout of {function} is {seconds}, because its value is unknown; if it is a parameter, pass --parameter"
        ));
    }
    if mapping.batching_window.is_none() {
        plan.assumed.insert(format!(
            "the batching window for {label} is 0; add its seconds to the VisibilityTimeout"
        ));
    }
    let declarations = [
        &mapping.declaration,
        &mapping.function.declaration,
        &mapping.queue.declaration,
    ];
    let prefers_progress = declarations.iter().any(|declaration| {
        declaration
            .accepted_codes
            .contains_key("fifo-group-overtaken")
    });
    let current = mapping
        .queue
        .redrive
        .value()
        .and_then(|redrive| redrive.receives_max);
    let retry_variables = [POISON_RETRY_S.name, RETRY_PAUSE_MAX_S.name].map(|name| {
        let value = mapping.function.environment.get(name).value().copied();
        Some((name, value.filter(|value| value.parse::<u32>().is_ok())?))
    });
    let variables = retry_variables
        .into_iter()
        .flatten()
        .chain([(REPORT_BATCH_ITEM_FAILURES.name, "on")]);

    let mut planned = mapping.clone();
    planned.function.environment =
        Environment::new(variables.map(|(name, value)| (name.into(), Some(value.into()))));
    planned.function.timeout.get_or_insert(ASSUMED_TIMEOUT);
    planned.queue.is_fifo = Some(is_fifo && !prefers_progress);
    planned.queue.redrive = Setting::Is(Redrive {
        receives_max: current,
        dlq: Box::default(),
    });
    let (visibility, mut receives) = propose_settings(&planned).ok_or_else(|| {
        format!("no retry settings suit {label}: run `inboxctl doctor` on the template")
    })?;
    if mapping.queue.visibility_timeout == Some(visibility) {
        receives = receives.max(current.unwrap_or_default());
    }
    Ok(Advice {
        is_fifo,
        visibility,
        receives,
    })
}
