//! A local card provider without idempotency keys. It counts the charges of each payment.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use lambda_inbox_testkit::runtime::LocalRuntimeBuilder;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

/// How long the function waits before it asks about a charge whose outcome is unknown. This provider
/// is local and its search does not lag. A real one needs a delay like the default of two minutes.
pub(crate) const CHECK_AFTER: Duration = Duration::from_millis(500);
/// The first charge of one in this many payments is answered with a gateway timeout.
const LOST_ANSWER_SHARE: usize = 50;

/// The provider's own records.
#[derive(Clone, Debug, Default)]
pub(crate) struct Books {
    /// The number of charges, by payment id.
    pub(crate) charges: BTreeMap<String, u64>,
    pub(crate) lost_answers: u64,
    pub(crate) searches: u64,
}

type SharedBooks = Arc<Mutex<Books>>;

pub(crate) struct Provider {
    url: String,
    books: SharedBooks,
}

impl Provider {
    /// Starts the server, which runs until the demo exits.
    pub(crate) async fn start() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let books = SharedBooks::default();
        let router = Router::new()
            .route("/payments/{id}/charges", post(charge).get(find))
            .with_state(Arc::clone(&books));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(Self { url, books })
    }

    /// Sets the environment variables that point the function at this provider.
    pub(crate) fn configure(&self, function: LocalRuntimeBuilder) -> LocalRuntimeBuilder {
        function
            .env("CARD_PROVIDER_URL", &self.url)
            .env("CHECK_AFTER_MS", CHECK_AFTER.as_millis().to_string())
    }

    pub(crate) async fn books(&self) -> Books {
        self.books.lock().await.clone()
    }
}

impl Books {
    pub(crate) fn total_charges(&self) -> u64 {
        self.charges.values().sum()
    }

    pub(crate) fn charged_more_than_once(&self) -> usize {
        self.charges.values().filter(|count| **count > 1).count()
    }
}

async fn charge(
    State(books): State<SharedBooks>,
    Path(payment_id): Path<String>,
) -> Result<String, StatusCode> {
    let mut books = books.lock().await;
    let loses_answer = !books.charges.contains_key(&payment_id)
        && books.charges.len().is_multiple_of(LOST_ANSWER_SHARE);
    let count = books.charges.entry(payment_id.clone()).or_default();
    *count += 1;
    let id = charge_id(&payment_id, *count);
    if loses_answer {
        books.lost_answers += 1;
        return Err(StatusCode::GATEWAY_TIMEOUT);
    }
    Ok(id)
}

async fn find(
    State(books): State<SharedBooks>,
    Path(payment_id): Path<String>,
) -> Result<String, StatusCode> {
    let mut books = books.lock().await;
    books.searches += 1;
    let count = books
        .charges
        .get(&payment_id)
        .ok_or(StatusCode::NOT_FOUND)?;
    Ok(charge_id(&payment_id, *count))
}

fn charge_id(payment_id: &str, count: u64) -> String {
    format!("{payment_id}-charge-{count}")
}
