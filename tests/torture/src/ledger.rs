//! Compares the ledger with that of a serial run: each message once, in the order of sending.

use crate::findings::{Findings, Rule};
use crate::world::service::{Payment, Service};
use sqlx::PgPool;
use std::collections::{BTreeMap, HashMap};

#[derive(Default)]
pub(crate) struct Ledger {
    /// Service, number and account, in the order of booking.
    pub(crate) entries: Vec<(String, i64, i64)>,
    /// By service and account.
    balances: BTreeMap<(String, i64), i64>,
}

impl Ledger {
    pub(crate) async fn read(database: &PgPool) -> sqlx::Result<Self> {
        let entries =
            sqlx::query_as("SELECT service, number, account FROM entry ORDER BY position");
        let balances = sqlx::query_as("SELECT service, id, balance FROM account")
            .fetch_all(database)
            .await?;
        Ok(Self {
            entries: entries.fetch_all(database).await?,
            balances: balances
                .into_iter()
                .map(|(service, id, balance)| ((service, id), balance))
                .collect(),
        })
    }

    /// Computed here, so that it shares no defect with the inbox. `schema.sql` has the same formula.
    pub(crate) fn serial(sent: &[(Service, Payment)]) -> Self {
        let mut ledger = Self::default();
        for (first, payment) in sent {
            for service in std::iter::successors(Some(*first), |it| it.next()) {
                ledger
                    .entries
                    .push((service.name.into(), payment.number, payment.account));
                let balance = ledger
                    .balances
                    .entry((service.name.into(), payment.account))
                    .or_default();
                let factor = if service.is_fifo() { 31 } else { 1 };
                *balance = (*balance * factor + payment.amount) % 1_000_000_007;
            }
        }
        ledger
    }

    /// The number of entries, by service and number.
    pub(crate) fn effects(&self) -> HashMap<(&str, i64), u32> {
        let mut effects = HashMap::new();
        for (service, number, _) in &self.entries {
            *effects.entry((service.as_str(), *number)).or_default() += 1;
        }
        effects
    }

    pub(crate) fn compare(&self, serial: &Self) -> Findings {
        let (mut findings, effects) = (Findings::default(), self.effects());
        for (service, number, _) in &serial.entries {
            match effects.get(&(service.as_str(), *number)) {
                None => findings.add(Rule::Lost, format!("{service} never booked {number}")),
                Some(1) => {}
                Some(n) => findings.add(
                    Rule::Doubled,
                    format!("{service} booked {number} {n} times"),
                ),
            }
        }
        let mut last = HashMap::new();
        for (service, number, account) in self.entries.iter().filter(|it| it.0.ends_with(".fifo")) {
            if let Some(before) = last
                .insert((service, account), number)
                .filter(|it| *it > number)
            {
                findings.add(
                    Rule::OutOfOrder,
                    format!("{service} booked {number} after {before}"),
                );
            }
        }
        if self.balances != serial.balances {
            findings.add(
                Rule::Balance,
                "the balances differ from those of a serial run",
            );
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(service: &str, booked: &[i64]) -> Vec<Rule> {
        let service = Service::named(service).unwrap();
        let payment = |&number: &i64| {
            (
                service,
                Payment {
                    number,
                    account: 1,
                    amount: number,
                    trouble: None,
                },
            )
        };
        let ledger =
            |numbers: &[i64]| Ledger::serial(&numbers.iter().map(payment).collect::<Vec<_>>());
        ledger(booked)
            .compare(&ledger(&[1, 2, 3]))
            .0
            .into_keys()
            .collect()
    }

    #[test]
    fn loss_doubling_and_disorder_are_each_noticed() {
        assert_eq!(broken("payments", &[3, 1, 2]), []);
        assert_eq!(broken("payments", &[1, 3]), [Rule::Lost, Rule::Balance]);
        assert_eq!(broken("payments", &[3, 3]), [Rule::Lost, Rule::Doubled]);
        assert_eq!(
            broken("accounts.fifo", &[1, 3, 2]),
            [Rule::OutOfOrder, Rule::Balance]
        );
    }
}
