//! The end of every run: let the queues empty, stop all processes, and check the ledger and the history.

use crate::findings::{Findings, Rule};
use crate::ledger::Ledger;
use crate::world::service::Service;
use crate::world::{Tasks, World};
use anyhow::{Context, Result};
use lambda_inbox_model::{Event, check};
use std::collections::HashSet;

pub(crate) async fn after(
    world: &World,
    mut tasks: Tasks,
    ran: Result<()>,
    prints: bool,
) -> Result<Findings> {
    let drained = tokio::select! {
        biased;
        // A task ends only with an error, which explains more than what followed from it.
        Some(ended) = tasks.join_next() => ended?,
        drained = async { ran?; world.drain().await } => drained,
    };
    tasks.shutdown().await;
    let mut findings = Findings::default();
    match drained {
        Ok(()) => findings = judge(world, prints).await?,
        Err(error) => {
            // What still waits is not lost, but what is doubled already must not hide behind it.
            if let Ok(ledger) = Ledger::read(&world.database).await {
                findings = ledger.compare(&Ledger::serial(&world.queues().sent));
                findings.0.retain(|rule, _| *rule == Rule::Doubled);
            }
            findings.add(Rule::Stuck, format!("{error:#}"));
        }
    }
    close(world, findings, prints)
}

/// Adds the panics, and keeps the logs of a run that has failed.
pub(crate) fn close(world: &World, mut findings: Findings, prints: bool) -> Result<Findings> {
    for line in world.stderr()?.lines().filter(|it| it.contains("panicked")) {
        findings.add(Rule::Panic, line);
    }
    if prints && !findings.0.is_empty() {
        println!("  the logs are in {}", world.keep_logs()?.display());
    }
    Ok(findings)
}

async fn judge(world: &World, prints: bool) -> Result<Findings> {
    let ledger = Ledger::read(&world.database).await?;
    let serial = Ledger::serial(&world.queues().sent);
    let mut findings = ledger.compare(&serial);
    end_history(world, &ledger, &serial).await?;
    let history = std::mem::take(&mut world.queues().history);
    let deliveries = history.iter().filter(|it| it.1 == Event::Delivered).count();
    let checked =
        check(history).map_err(|rejected| findings.add(Rule::Model, rejected.to_string()));
    if prints {
        let sql = "SELECT string_agg(n || ' by ' || writer, ', ') FROM (SELECT writer, count(*) AS n FROM entry GROUP BY 1) AS w";
        let writers: Option<String> = sqlx::query_scalar(sql).fetch_one(&world.database).await?;
        let sent = world.queues().sent.len();
        println!(
            "  {sent} messages and {} more through the outbox, in {deliveries} deliveries",
            serial.entries.len() - sent
        );
        println!("  booked: {}", writers.unwrap_or_default());
        findings.print_counts();
        if let Ok(checked) = checked {
            println!(
                "  the model allows all {} events of {} keys",
                checked.events, checked.keys
            );
        }
    }
    Ok(findings)
}

/// Adds what the database has in the end.
async fn end_history(world: &World, ledger: &Ledger, serial: &Ledger) -> Result<()> {
    let sql = "SELECT service, number FROM entry JOIN (
                 SELECT service, key FROM entry
                 EXCEPT SELECT consumer, message_id FROM lambda_inbox.inbox
                 EXCEPT SELECT consumer, message_id FROM lambda_inbox.inbox_by_time) AS gone USING (service, key)";
    let gone: HashSet<(String, i64)> =
        HashSet::from_iter(sqlx::query_as(sql).fetch_all(&world.database).await?);
    let (effects, mut queues) = (ledger.effects(), world.queues());
    for (name, number, _) in &serial.entries {
        let service = Service::named(name).context("no such service")?;
        let key = (service.name, *number);
        let events = [
            Some(Event::Effects(effects.get(&key).copied().unwrap_or(0))),
            gone.contains(&(name.clone(), *number))
                .then_some(Event::KeyGone),
            // No row of the outbox waits any more.
            service.next().map(|_| Event::Marked),
            Some(Event::Drained),
        ];
        queues
            .history
            .extend(events.into_iter().flatten().map(|it| (key, it)));
    }
    Ok(())
}
