//! One variant's turn: warm up, run for a while, count the rows.

use std::time::Duration;

use anyhow::Result;

use super::arena::Arena;
use super::consumer::Consumer;
use super::delivery::Delivery;
use super::variants::Variant;

/// Messages in a delivery that only warms up.
const WARM_UP: usize = 10;

/// Warm-ups before a window. One is enough, because emptying the tables made the connections plan their
/// statements anew.
const BEFORE_WINDOW: usize = 1;

/// Warm-ups before counting, until all connections of a variant are open and know their statements.
const BEFORE_COUNTING: usize = 5;

/// If duplicates are measured, this many deliveries come again and again.
const DUPLICATED: usize = 10;

/// Round trips are counted over this many messages, or over one larger delivery: they do not vary.
const COUNTED: usize = 50;

/// Messages per second over at least `length`. Making the deliveries is not timed, nor is the `pause` after
/// each: the time that Lambda needs between a response and the next event.
pub(super) async fn rate(
    variant: &Variant,
    consumer: &mut Consumer,
    arena: &mut Arena,
    length: Duration,
    pause: Duration,
) -> Result<f64> {
    let mut source = Source::open(variant, consumer, arena, BEFORE_WINDOW).await?;
    let (mut messages, mut time) = (0, Duration::ZERO);
    while time < length {
        let delivery = source.next(arena, variant.batch)?;
        time += consumer.consume(delivery).await?;
        messages += variant.batch;
        tokio::time::sleep(pause).await;
    }
    arena.expect_once(source.sent).await?;
    Ok(messages as f64 / time.as_secs_f64())
}

/// Counts the round trips on the wire per message, with the same deliveries as in a window.
pub(super) async fn round_trips(
    variant: &Variant,
    consumer: &mut Consumer,
    arena: &mut Arena,
) -> Result<f64> {
    let mut source = Source::open(variant, consumer, arena, BEFORE_COUNTING).await?;
    consumer.consume(source.next(arena, variant.batch)?).await?;
    arena.take_round_trips();
    let mut messages = 0;
    while messages < COUNTED {
        consumer.consume(source.next(arena, variant.batch)?).await?;
        messages += variant.batch;
    }
    let round_trips = arena.take_round_trips();
    arena.expect_once(source.sent).await?;
    Ok(round_trips as f64 / messages as f64)
}

/// Where a variant's deliveries come from.
struct Source {
    /// Different messages so far, each of which must have left one row and one effect.
    sent: usize,
    /// The deliveries that come again, the next one first; none if all are fresh.
    again: Vec<Delivery>,
}

impl Source {
    /// Empties the tables and warms the consumer up.
    async fn open(
        variant: &Variant,
        consumer: &mut Consumer,
        arena: &mut Arena,
        warm_ups: usize,
    ) -> Result<Self> {
        arena.clear().await?;
        let (deliveries, size) = match variant.duplicates {
            true => (DUPLICATED, variant.batch),
            false => (warm_ups, variant.batch.min(WARM_UP)),
        };
        let mut again = Vec::new();
        for _ in 0..deliveries {
            let delivery = arena.traffic.delivery(size)?;
            if variant.duplicates {
                again.push(delivery.clone());
            }
            consumer.consume(delivery).await?;
        }
        let sent = deliveries * size;
        Ok(Self { sent, again })
    }

    fn next(&mut self, arena: &mut Arena, size: usize) -> Result<Delivery> {
        if let Some(delivery) = self.again.first().cloned() {
            self.again.rotate_left(1);
            return Ok(delivery);
        }
        self.sent += size;
        arena.traffic.delivery(size)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{credit::STATEMENT, variants::VARIANTS};
    use super::*;
    use crate::server::NotOnce;

    #[tokio::test]
    async fn a_variant_that_loses_or_doubles_an_effect_is_found_out() {
        let mut arena = Arena::open(None).await.unwrap();
        let short = Duration::from_millis(1);
        for times in [1, 0, 2] {
            let sql = STATEMENT.replace("count(*)", &format!("{times} * count(*)"));
            let inbox = lambda_inbox::Inbox::builder("bench", arena.options());
            let mut consumer = Consumer::Function(inbox.build().unwrap().statement(&sql).unwrap());
            match rate(&VARIANTS[0], &mut consumer, &mut arena, short, short).await {
                Err(error) if times != 1 => assert!(error.is::<NotOnce>(), "{error:#}"),
                result => assert_eq!(result.is_ok(), times == 1, "{result:?}"),
            }
        }
    }
}
