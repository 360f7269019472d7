//! Reads queue depths from SQS and metrics from CloudWatch. These requests are always made by this
//! process, with the user's own permissions.

use super::{App, value_for};
use crate::call::{Error, aws_config, region};
use crate::doctor::parts::function_name;
use aws_sdk_cloudwatch::primitives::DateTime;
use aws_sdk_cloudwatch::types::{Dimension, Metric, MetricDataQuery, MetricStat};
use lambda_inbox::address::name_of;
use lambda_inbox::metrics;
use lambda_inbox::sqs::{Attributes, Queue, text};
use lambda_inbox_store::inspect::Bars;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A consumer's queue and its dead-letter queue.
pub(super) struct ConsumerQueues {
    source: (Queue, Attributes),
    dlq: Option<(Queue, Attributes)>,
}

/// Finds the queue that was passed for this consumer with `--queue`.
pub(super) async fn queue(app: &App, consumer: &str) -> Result<Queue, Error> {
    let name = value_for(&app.options.queue, consumer);
    find_by_name(name.ok_or_else(|| format!("start the page with --queue {consumer}=QUEUE"))?).await
}

async fn find_by_name(name: &str) -> Result<Queue, Error> {
    let queue = Queue::find(name, &region(name).await?).await;
    Ok(queue.map_err(|error| format!("the queue {name}: {}", text(&error)))?)
}

async fn with_attributes(queue: Queue) -> Result<(Queue, Attributes), Error> {
    match queue.attributes().await {
        Ok(attributes) => Ok((queue, attributes)),
        Err(error) => Err(format!("the queue {}: {}", queue.name(), text(&error)).into()),
    }
}

impl ConsumerQueues {
    pub(super) async fn find(app: &App, consumer: &str) -> Result<Self, Error> {
        let source = with_attributes(queue(app, consumer).await?).await?;
        let dlq = match &source.1.dead_letter_queue {
            Some(dlq) => Some(with_attributes(find_by_name(&dlq.arn()).await?).await?),
            None => None,
        };
        Ok(Self { source, dlq })
    }

    /// Returns the names and message counts of both queues, as JSON for the browser.
    pub(super) fn counts(&self) -> Value {
        let (queue, counts) = &self.source;
        let describe = |(queue, counts): &(Queue, Attributes)| json!({ "name": queue.name(), "count": counts.visible + counts.hidden });
        json!({
            "name": queue.name(),
            "is_fifo": queue.is_fifo(),
            "waiting": counts.visible + counts.delayed,
            "hidden": counts.hidden,
            "dead": self.dlq.as_ref().map(describe),
        })
    }

    /// Returns the queue and its dead-letter queue (DLQ), if the DLQ is safe to read.
    ///
    /// The UI calls `ReceiveMessage` just to display the DLQ's messages. If the DLQ has its own
    /// redrive policy, those receives could move them to another queue, so this returns an error.
    pub(super) fn into_readable(self) -> Result<(Queue, Queue), Error> {
        let (source, _) = self.source;
        match self.dlq {
            None => Err(format!("{} has no dead-letter queue", source.name()).into()),
            Some((dlq, attributes)) if attributes.dead_letter_queue.is_some() => Err(format!(
                "{} has a dead-letter queue of its own, so reading its messages could move them there: use `inboxctl redrive`",
                dlq.name()
            )
            .into()),
            Some((dlq, _)) => Ok((source, dlq)),
        }
    }
}

/// Maps each chart series to the function metrics that it sums. The `booked` series counts
/// committed messages, and `failed` counts the same outcomes as the failure log.
const FUNCTION_METRICS: [(&str, &str); 7] = [
    ("booked", metrics::PROCESSED),
    ("booked", metrics::IGNORED),
    ("duplicates", metrics::DUPLICATES),
    ("failed", metrics::FAILED),
    ("failed", metrics::POISON),
    ("failed", metrics::MISMATCHES),
    ("failed", metrics::UNKNOWN),
];
/// Maps each chart series to its queue metric.
const QUEUE_METRICS: [(&str, &str); 2] = [
    ("waiting", "ApproximateNumberOfMessagesVisible"),
    ("oldest", "ApproximateAgeOfOldestMessage"),
];

/// The values of each chart series, one for each bar (time interval) of the chart. A value is
/// `None` if CloudWatch has no data point for that bar.
type Series = BTreeMap<&'static str, Vec<Option<f64>>>;

/// Returns a consumer's chart series. Function metrics require `--consumer-function`, and queue
/// metrics require `--queue`.
pub(super) async fn metrics(app: &App, consumer: &str, bars: Bars) -> Result<Series, Error> {
    let mut series = Series::new();
    if let Some(function) = value_for(&app.options.consumer_function, consumer) {
        let name = function_name(function);
        let selector = ["lambda-inbox", "function_name", name, "Sum"];
        fetch_metrics(
            region(function).await?,
            selector,
            &FUNCTION_METRICS,
            bars,
            &mut series,
        )
        .await?;
    }
    if let Some(queue) = value_for(&app.options.queue, consumer) {
        let selector = ["AWS/SQS", "QueueName", name_of(queue), "Maximum"];
        fetch_metrics(
            region(queue).await?,
            selector,
            &QUEUE_METRICS,
            bars,
            &mut series,
        )
        .await?;
    }
    Ok(series)
}

/// Fetches `metrics` with one `GetMetricData` request, and adds their values to `series`.
async fn fetch_metrics(
    region: String,
    [namespace, dimension, value, statistic]: [&str; 4],
    metrics: &[(&'static str, &str)],
    bars: Bars,
    series: &mut Series,
) -> Result<(), Error> {
    let client = aws_sdk_cloudwatch::Client::new(&aws_config(region, "CLOUDWATCH"));
    let mut request = client
        .get_metric_data()
        .start_time(DateTime::from_secs(bars.start(0)))
        .end_time(DateTime::from_secs(bars.start(bars.count)));
    for (number, (_, name)) in metrics.iter().enumerate() {
        let dimension = Dimension::builder().name(dimension).value(value).build();
        let metric = Metric::builder().namespace(namespace).metric_name(*name);
        let stat = MetricStat::builder().metric(metric.dimensions(dimension).build());
        let stat = stat.period(bars.seconds.into()).stat(statistic).build();
        let query = MetricDataQuery::builder().id(format!("m{number}"));
        request = request.metric_data_queries(query.metric_stat(stat).build());
    }
    let response = request.send().await;
    let response = response.map_err(|error| {
        format!(
            "cloudwatch:GetMetricData: {}",
            lambda_inbox_connect::chain(&error)
        )
    })?;
    for (number, (name, _)) in metrics.iter().enumerate() {
        let values = series.entry(name);
        let values = values.or_insert_with(|| vec![None; bars.count.into()]);
        let results = response.metric_data_results().iter();
        let results = results.filter(|result| result.id == Some(format!("m{number}")));
        for (time, value) in
            results.flat_map(|result| result.timestamps().iter().zip(result.values()))
        {
            let bar = (time.secs() - bars.start(0)).checked_div_euclid(bars.seconds.into());
            if let Some(bar) = bar.and_then(|bar| values.get_mut(usize::try_from(bar).ok()?)) {
                *bar.get_or_insert_default() += value;
            }
        }
    }
    Ok(())
}
