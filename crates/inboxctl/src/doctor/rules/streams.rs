//! What can be wrong with a mapping of Kinesis, DynamoDB, Kafka or Amazon MQ. Lambda repeats a whole batch until it succeeds, or
//! until a limit of the mapping discards it. The inbox parks what fails, so it needs such a limit only for a record that kills the process.
//!
//! Source: AWS Lambda Developer Guide, "services-kinesis-errors", "kafka-retry-configurations" and "kafka-on-failure-destination".

use super::{Finding, Severity, redis, show, way};
use crate::doctor::deployment::Deployment;
use crate::doctor::fix::{
    BISECT, BUCKET, ENABLE, FROM_THE_START, NO_AGE_MAX, NO_TUMBLING, RETRIES_MAX,
};
use crate::doctor::place::Place;
use crate::doctor::setting::Setting;
use crate::doctor::stream::{Destination, Kind, StreamMapping};
use lambda_inbox_connect::table::{LAYOUT, PARK_AFTER_S};
use std::time::Duration;

/// Kafka's mapping retries so often if it has a destination and no limit of its own.
const RETRIES_WITH_DESTINATION: u64 = 10;
/// So many retries, or so much time, can be over before a database is back.
const RETRIES_FEW: u64 = 10;
const AGE_SHORT: Duration = Duration::from_secs(3_600);
/// As in our template.
const RETRIES_ADVISED: u64 = 1_000;
/// The highest limit that Lambda takes.
const RETRIES_MOST: u64 = 10_000;

pub(super) fn check(all: &[Deployment]) -> Vec<Finding> {
    let mappings = || all.iter().flat_map(|it| &it.streams);
    let mut findings = Vec::new();
    for it in mappings() {
        if it.common.function.is_on_redis() {
            findings.push(redis::other_source(&it.common));
            continue;
        }
        let rules = [
            disabled,
            latest,
            not_bisected,
            destination,
            no_limit,
            few_retries,
            tumbling_window,
            time_ordered,
        ];
        let found = rules.iter().filter_map(|rule| rule(it));
        let found = found
            .chain(mappings().find_map(|other| own_failures(it, other)))
            .chain(way::pooler(&it.common))
            .chain(way::tls(&it.common));
        findings.extend(found.map(|finding| it.common.with_accepts(finding)));
    }
    findings
}

impl StreamMapping {
    fn can_bisect(&self) -> Option<bool> {
        match self.kind {
            Kind::Shards => Some(true),
            Kind::Kafka => self.is_provisioned,
            Kind::Broker => Some(false),
        }
    }

    /// The retries that hold. Kafka without provisioned pollers has no limit of its own.
    fn retries(&self) -> Setting<u64> {
        let own = match self.can_bisect() {
            Some(true) => self.retries_max,
            Some(false) => Setting::Unset,
            None => Setting::Unknown,
        };
        match (own, self.kind, &self.destination) {
            (Setting::Unset, Kind::Kafka, Setting::Is(_)) => Setting::Is(RETRIES_WITH_DESTINATION),
            (Setting::Unset, Kind::Kafka, Setting::Unknown) => Setting::Unknown,
            _ => own,
        }
    }

    /// So many retries are too few. AWS names no pause between them, so we assume one a second until the inbox parks a record.
    fn retries_few(&self) -> u64 {
        let function = &self.common.function;
        let park_after = function.environment.get(PARK_AFTER_S.name);
        let seconds = match park_after {
            Setting::Is(seconds) => Some(seconds),
            Setting::Unset if function.has_inbox() => Some(PARK_AFTER_S.default),
            Setting::Unset | Setting::Unknown => None,
        };
        let seconds = seconds.and_then(|it| it.parse().ok());
        seconds.map_or(RETRIES_FEW, |it: u64| {
            it.clamp(RETRIES_FEW, RETRIES_MOST - 1)
        })
    }

    fn retries_advised(&self) -> u64 {
        (3 * self.retries_few()).clamp(RETRIES_ADVISED, RETRIES_MOST)
    }

    fn age(&self) -> Option<Duration> {
        let seconds = self.age_seconds_max.value().copied();
        let seconds = seconds.filter(|_| self.can_bisect() == Some(true));
        seconds.map(Duration::from_secs)
    }

    /// When Lambda gives a batch up, as the start of a sentence. `None` if it never does, or we do not know.
    fn gives_up(&self) -> Option<String> {
        let retries = self
            .retries()
            .value()
            .map(|it| format!("after {it} retries"));
        let age = self.age().map(|it| format!("if it is {} old", show(it)));
        let when = Vec::from_iter(retries.into_iter().chain(age)).join(", or ");
        (!when.is_empty()).then(|| format!("Lambda discards a failing batch {when}"))
    }

    fn finding(
        &self,
        severity: Severity,
        code: &'static str,
        property: &str,
        [seen, why, fix]: [&str; 3],
    ) -> Finding {
        Finding {
            severity,
            code,
            subject: self.common.subject(),
            spot: self.common.written.at(property),
            seen: seen.to_owned(),
            why: why.to_owned(),
            fix: fix.to_owned(),
        }
    }
}

fn disabled(it: &StreamMapping) -> Option<Finding> {
    let texts = [
        "The mapping is disabled.",
        "Nobody reads the source. Records that expire meanwhile are lost.",
        &it.common.place.set(&ENABLE, ""),
    ];
    (!it.common.is_enabled?)
        .then(|| it.finding(Severity::Error, "mapping-disabled", "Enabled", texts))
}

fn latest(it: &StreamMapping) -> Option<Finding> {
    let why = "Records that arrive while the mapping is created or updated can be skipped. Take care with a mapping that runs: a new \
               starting position replaces it, and the function gets old records again.";
    let fix = match matches!(it.common.place, Place::Account(_)) {
        true => "Delete the mapping, and create it again with --starting-position TRIM_HORIZON."
            .to_owned(),
        false => it.common.place.set(&FROM_THE_START, ""),
    };
    let texts = ["StartingPosition is LATEST.", why, &fix];
    it.starts_at_latest.then(|| {
        it.finding(
            Severity::Warning,
            "starts-at-latest",
            "StartingPosition",
            texts,
        )
    })
}

fn not_bisected(it: &StreamMapping) -> Option<Finding> {
    let gives_up = it.gives_up()?;
    let (seen, fix) = match it.can_bisect()? {
        true if it.bisects? => return None,
        true => (
            format!("{gives_up}, and BisectBatchOnFunctionError is off."),
            it.common.place.set(&BISECT, ""),
        ),
        false => (
            format!("{gives_up}, because the mapping has a destination. Without provisioned pollers it cannot bisect."),
            "Remove the destination. Or set ProvisionedPollerConfig, BisectBatchOnFunctionError and MaximumRetryAttempts.".to_owned(),
        ),
    };
    let why =
        "One bad record takes the good records of its batch along. They never have their effect.";
    Some(it.finding(
        Severity::Error,
        "good-records-discarded",
        "BisectBatchOnFunctionError",
        [&seen, why, &fix],
    ))
}

fn destination(it: &StreamMapping) -> Option<Finding> {
    let gives_up = it.gives_up()?;
    let (severity, code, seen, why) = match it.destination {
        Setting::Unset => (
            Severity::Error,
            "no-failure-destination",
            "the mapping has no on-failure destination",
            "Nothing keeps the records, and nobody is told which they were: they are lost.",
        ),
        Setting::Is(Destination::Pointers) => (
            Severity::Warning,
            "destination-lacks-records",
            "its destination is SQS or SNS",
            "SQS and SNS are only told where the records are in the source. They are lost when its retention ends. S3 gets the records themselves.",
        ),
        Setting::Is(Destination::Topic(_) | Destination::Other) | Setting::Unknown => return None,
    };
    let (seen, fix) = (
        format!("{gives_up}, and {seen}."),
        it.common.place.set(&BUCKET, ""),
    );
    Some(it.finding(severity, code, "DestinationConfig", [&seen, why, &fix]))
}

/// We say nothing about a mapping that cannot bisect. A limit would do it more harm.
fn no_limit(it: &StreamMapping) -> Option<Finding> {
    let has_none = it.retries() == Setting::Unset && it.age_seconds_max == Setting::Unset;
    let record = match it.common.function.has_inbox() {
        true => "A record that kills the process, as by running out of memory,",
        false => "A record that always fails",
    };
    let why = format!(
        "{record} holds up its shard or partition until it expires. The records behind it can expire too."
    );
    let mut changes = vec![
        (&BISECT, String::new()),
        (&RETRIES_MAX, it.retries_advised().to_string()),
    ];
    if it.destination == Setting::Unset {
        changes.push((&BUCKET, String::new()));
    }
    let texts = [
        "The mapping limits neither retries nor the age of a record.",
        &why,
        &it.common.place.set_all(&changes),
    ];
    (has_none && it.can_bisect()?).then(|| {
        it.finding(
            Severity::Warning,
            "no-retry-limit",
            "MaximumRetryAttempts",
            texts,
        )
    })
}

/// Without the inbox, the limit is also the only way to get rid of a bad record, so a low one can be right.
fn few_retries(it: &StreamMapping) -> Option<Finding> {
    let are_few = it
        .retries()
        .value()
        .is_some_and(|retries| *retries <= it.retries_few());
    let is_short = it.age().is_some_and(|it| it < AGE_SHORT);
    let mut why =
        "A short outage of the database uses that up, and good records are discarded.".to_owned();
    let mut severity = Severity::Note;
    if it.common.function.has_inbox() {
        why += " It can also end before the inbox has parked a record that fails.";
        severity = Severity::Warning;
    }
    let mut changes = Vec::new();
    if are_few || it.retries() == Setting::Unset {
        changes.push((&RETRIES_MAX, it.retries_advised().to_string()));
    }
    if is_short {
        changes.push((&NO_AGE_MAX, String::new()));
    }
    let property = if are_few {
        "MaximumRetryAttempts"
    } else {
        "MaximumRecordAgeInSeconds"
    };
    let texts: [&str; 3] = [
        &format!("{}.", it.gives_up()?),
        &why,
        &it.common.place.set_all(&changes),
    ];
    (it.can_bisect()? && (are_few || is_short))
        .then(|| it.finding(severity, "few-retries", property, texts))
}

fn tumbling_window(it: &StreamMapping) -> Option<Finding> {
    let why = "The inbox refuses such events, because Lambda wants a state in the response. Each batch fails.";
    let texts = [
        "The mapping has a tumbling window.",
        why,
        &it.common.place.set(&NO_TUMBLING, ""),
    ];
    (it.has_tumbling_window && it.common.function.has_inbox()).then(|| {
        it.finding(
            Severity::Error,
            "tumbling-window",
            "TumblingWindowInSeconds",
            texts,
        )
    })
}

fn time_ordered(it: &StreamMapping) -> Option<Finding> {
    let function = &it.common.function;
    let is_by_time = function.environment.get(LAYOUT.name) == Setting::Is("time-ordered");
    (is_by_time && it.kind != Kind::Shards).then(|| Finding {
        severity: Severity::Error,
        code: "layout-refuses-source",
        subject: it.common.subject(),
        spot: function.written.at(&format!("Environment/Variables/{LAYOUT}")),
        seen: format!("{LAYOUT} is time-ordered."),
        why: "In Kafka and Amazon MQ the producer sets a record's time, so the time-ordered table takes none of them.".to_owned(),
        fix: function.set_variable(LAYOUT.name, "keyed"),
    })
}

/// Whether `it` reads the topic that gets the failures of `other`.
fn own_failures(it: &StreamMapping, other: &StreamMapping) -> Option<Finding> {
    let Setting::Is(Destination::Topic(topic)) = &other.destination else {
        return None;
    };
    let (one, another) = (&it.common.function, &other.common.function);
    let why = "A record has a new offset there, and so a new key. Records of a discarded batch that had committed take effect a \
               second time, and one that fails goes round for ever.";
    let fix = "Delete this mapping. Look at the records of that topic, and send only those again that have not had their effect.";
    let texts = ["The function reads its own on-failure topic.", why, fix];
    (it.topics.contains(topic) && (&one.name, &one.id) == (&another.name, &another.id))
        .then(|| it.finding(Severity::Error, "reads-own-failures", "Topics", texts))
}
