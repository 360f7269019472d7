//! Compares the ledger and the parked records with what was sent.

use super::stream::{Poison, Sent, Stream};
use crate::findings::{Findings, Rule};
use crate::ledger::Ledger;
use crate::lock::lock;
use crate::world::World;
use anyhow::Result;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Mutex;

/// When the shards have ended: each poison record is parked with its body, and nothing was given up.
pub(super) async fn of_parking(
    world: &World,
    streams: &[Mutex<Stream>],
    findings: &mut Findings,
) -> Result<()> {
    let sql =
        "SELECT consumer, body_of(record) FROM lambda_inbox.inbox_parked WHERE status = 'parked'";
    let parked: HashSet<(String, String)> =
        HashSet::from_iter(sqlx::query_as(sql).fetch_all(&world.database).await?);
    for stream in streams.iter().map(lock) {
        let name = stream.service.name;
        let given_up: HashSet<_> = stream.given_up.iter().map(|it| it.offset as i64).collect();
        for Sent {
            payment,
            body,
            poison,
        } in &stream.sent
        {
            let is_given_up = given_up.contains(&payment.number);
            if is_given_up {
                findings.add(Rule::GivenUp, format!("{name} gave up {body}"));
            }
            if poison.is_some() && !is_given_up && !parked.contains(&(name.into(), body.clone())) {
                findings.add(Rule::NotParked, format!("{name} did not park {body}"));
            }
        }
    }
    Ok(())
}

/// In the end: each record that can run has one effect, and only a parked one was overtaken in its group.
pub(super) async fn of_effects(
    world: &World,
    streams: &[Mutex<Stream>],
    findings: &mut Findings,
    prints: bool,
) -> Result<()> {
    let ledger = Ledger::read(&world.database).await?;
    let sql = "SELECT consumer, body_of(record), reason, failures FROM was_parked";
    let rows: Vec<(String, String, String, i32)> =
        sqlx::query_as(sql).fetch_all(&world.database).await?;
    // Each record's first time counts.
    let parkings: HashMap<_, _> = rows
        .iter()
        .rev()
        .map(|(name, body, reason, failures)| ((&**name, &**body), (&**reason, *failures)))
        .collect();
    let (mut runnable, mut figures) = (Vec::new(), BTreeMap::<_, [usize; 7]>::new());
    for stream in streams.iter().map(lock) {
        let name = stream.service.name;
        let parking = |sent: &Sent| parkings.get(&(name, &*sent.body)).copied();
        let can_run = stream
            .sent
            .iter()
            .filter(|it| matches!(it.poison, None | Some(Poison::Fails)));
        runnable.extend(can_run.map(|it| (stream.service, it.payment.clone())));
        let mut parked = [0, 0];
        for (sent, (reason, failures)) in
            stream.sent.iter().filter_map(|it| Some((it, parking(it)?)))
        {
            parked[usize::from(sent.poison.is_none())] += 1;
            // Three faults in a row may park a good record. The error of a bad one may not.
            if sent.poison.is_none() && (failures < 3 || reason.contains("\"poison\"")) {
                findings.add(
                    Rule::GivenUp,
                    format!("{name} parked {}: {reason}", sent.body),
                );
            } else if sent.poison.is_none() && prints {
                println!(
                    "  {name} parked the good record {}: {reason}",
                    sent.payment.number
                );
            }
        }
        let mut last = HashMap::new();
        let entries = ledger
            .entries
            .iter()
            .filter(|it| it.0 == name && stream.source.is_ordered());
        for (_, number, account) in
            entries.filter(|it| parking(&stream.sent[it.1 as usize]).is_none())
        {
            if let Some(before) = last.insert(account, number).filter(|it| *it > number) {
                findings.add(
                    Rule::OutOfOrder,
                    format!("{name} booked {number} after {before}"),
                );
            }
        }
        let given_up: HashSet<_> = stream.given_up.iter().map(|it| it.offset).collect();
        let own = [
            stream.sent.len(),
            stream.invocations as usize,
            stream.reshardings as usize,
            parked[0],
            parked[1],
            given_up.len(),
            stream.redriven,
        ];
        let sums = figures.entry(stream.source.name()).or_default();
        sums.iter_mut().zip(own).for_each(|(sum, it)| *sum += it);
    }
    findings
        .0
        .extend(ledger.compare(&Ledger::serial(&runnable)).0);
    if prints {
        for (
            source,
            [
                sent,
                invocations,
                reshardings,
                poison,
                good,
                given_up,
                redriven,
            ],
        ) in figures
        {
            println!(
                "  {source}: {sent} records, {invocations} invocations, {reshardings} reshardings; parked: {poison} poison, {good} good; \
                 {given_up} given up, {redriven} redriven"
            );
        }
        findings.print_counts();
    }
    Ok(())
}
