//! What takes deliveries.

use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Result, ensure};
use lambda_inbox::InboxService;
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use sqlx::PgConnection;
use tower::{Service, ServiceExt};

use super::delivery::Delivery;
use super::floor::{Floor, FloorOfOnce};
use super::peer::Peer;
use super::{baseline, limit};
use crate::server::NotOnce;

/// More than any delivery takes.
const TIME_LEFT: Duration = Duration::from_secs(300);

pub(crate) enum Consumer {
    Loop(PgConnection),
    LimitOfOne(PgConnection),
    LimitOfAll(PgConnection),
    Floor(Floor),
    FloorOfOnce(FloorOfOnce),
    /// Called the way Lambda's runtime calls it.
    Function(InboxService),
    Peer(Box<Peer>),
}

impl Consumer {
    /// Returns how long it took.
    pub(crate) async fn consume(&mut self, delivery: Delivery) -> Result<Duration> {
        let start = Instant::now();
        match self {
            Self::Loop(connection) => {
                for message in &delivery.messages {
                    baseline::process(connection, message).await?;
                }
            }
            Self::LimitOfOne(connection) => {
                for message in &delivery.messages {
                    limit::one(connection, message).await?;
                }
            }
            Self::LimitOfAll(connection) => {
                limit::all(connection, "bare_inbox", &delivery.messages).await?
            }
            Self::Floor(floor) => floor.consume(&delivery.messages).await?,
            Self::FloorOfOnce(floor) => floor.consume(&delivery.messages).await?,
            Self::Function(service) => {
                let mut context = Context::default();
                context.deadline = (UNIX_EPOCH.elapsed()? + TIME_LEFT).as_millis().try_into()?;
                let event = LambdaEvent::new(delivery.event, context);
                let response = service.ready().await?.call(event).await?;
                let failed = response.batch_item_failures.len();
                ensure!(failed == 0, NotOnce::Failed(failed));
            }
            Self::Peer(peer) => return peer.consume(delivery.json).await,
        }
        Ok(start.elapsed())
    }
}
