//! `once` never repeats a call silently. The provider here is a list in memory, which records each
//! call that it receives.

mod caught;
mod concurrent;
mod faults;
mod identity;
mod lost_responses;
mod protocol;
mod repeating;
mod results;
mod retries;
mod scopes;
mod time;

use crate::observability::telemetry::Lines;
use crate::support::{MINUTE, World, ask, one, store_id};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{
    CallError, HandlerError, InboxBuilder, InboxService, Message, handler_fn, once,
};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How the provider treats one request.
#[derive(Clone, Copy)]
enum Response {
    /// It answers 429 without acting.
    Refuses,
    /// It acts, but its response is lost.
    IsLost,
    /// The request times out before it arrives.
    NeverArrives,
}

#[derive(Clone, Default)]
struct Provider {
    charges: Arc<Mutex<Vec<String>>>,
    /// The faults for the next requests.
    faults: Arc<Mutex<VecDeque<Response>>>,
}

impl Provider {
    fn with_faults(faults: &[Response]) -> Self {
        let provider = Self::default();
        provider.faults.lock().unwrap().extend(faults);
        provider
    }

    async fn charge(&self, order: &str) -> Result<String, CallError> {
        let fault = self.faults.lock().unwrap().pop_front();
        if matches!(fault, None | Some(Response::IsLost)) {
            self.charges.lock().unwrap().push(order.to_owned());
        }
        tokio::task::yield_now().await;
        match fault {
            None => Ok(format!("ch_{order}")),
            Some(Response::Refuses) => Err(CallError::not_done("too many requests")),
            Some(Response::IsLost | Response::NeverArrives) => Err("timed out".into()),
        }
    }

    async fn find(&self, order: &str) -> Result<String, CallError> {
        tokio::task::yield_now().await;
        match self.charges().iter().any(|charged| charged == order) {
            true => Ok(format!("ch_{order}")),
            false => Err(CallError::not_done("no such charge")),
        }
    }

    fn charges(&self) -> Vec<String> {
        self.charges.lock().unwrap().clone()
    }

    /// A consumer that charges the order in each message's body, and stores the charge's ID.
    fn consumer(&self, inbox: InboxBuilder, has_check: bool) -> InboxService {
        let provider = self.clone();
        let handler = handler_fn(async move |message: &Message<String>, tx| {
            let order = &message.body;
            let mut call = once(tx, "charge", &[order], provider.charge(order)).id(order);
            if has_check {
                call = call.check(provider.find(order));
            }
            let charge_id = call.check_after(Duration::from_secs(600)).await?;
            assert_eq!(charge_id, format!("ch_{order}"));
            store_id(message, tx).await
        });
        inbox.build().unwrap().text_handler(handler)
    }
}

/// An async function or closure that takes the message's transaction.
trait Work<'a>: FnOnce(&'a PgConnection) -> Self::Future {
    type Future: Future<Output = Result<(), HandlerError>> + Send;
}

impl<'a, F, R> Work<'a> for F
where
    F: FnOnce(&'a PgConnection) -> R,
    R: Future<Output = Result<(), HandlerError>> + Send,
{
    type Future = R;
}

impl World {
    async fn sql(&self, sql: &str) -> String {
        ask(&mut *self.shared().await, sql).await.unwrap()
    }

    /// Returns each row of the table of calls as `ID=RESULT`, with `?` for an unknown outcome.
    async fn calls(&self) -> String {
        self.sql(
            "SELECT string_agg(id || '=' || coalesce(result, '?'), ' ' ORDER BY id) FROM lambda_inbox.inbox_call WHERE name <> ''",
        )
        .await
    }

    async fn age_attempts(&self, seconds: u32) {
        let sql = format!(
            "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '{seconds} s'"
        );
        self.sql(&sql).await;
    }

    /// Delivers a new message whose handler awaits `work`, and returns its outcome and reason.
    async fn run(
        &self,
        work: impl for<'a> Work<'a> + Send + 'static,
    ) -> (lambda_inbox::Outcome, String) {
        let work = Arc::new(Mutex::new(Some(work)));
        let handler = handler_fn(async move |_: &Message<String>, tx| {
            let work = work.lock().unwrap().take().unwrap();
            work(tx).await
        });
        self.clear().await;
        let service = self.inbox().build().unwrap().text_handler(handler);
        crate::support::invoke(&service, MINUTE, one("m"))
            .await
            .unwrap();
        self.only_report()
    }

    /// Returns the outcome and the reason of the only message since the last call.
    fn only_report(&self) -> (lambda_inbox::Outcome, String) {
        let [report] = &self.reports()[..] else {
            panic!("expected one report");
        };
        (report.outcome, report.reason.clone().unwrap_or_default())
    }
}

fn failure(text: &'static str) -> Result<(), HandlerError> {
    Err(text.into())
}

async fn never<T>() -> Result<T, CallError> {
    panic!("the call was made");
}

fn capture_log() -> (Lines, tracing::dispatcher::DefaultGuard) {
    let lines = Lines::default();
    let subscriber = tracing_subscriber::fmt().with_writer(lines.clone());
    (
        lines,
        lambda_inbox_testkit::log::capture(subscriber.finish()),
    )
}
