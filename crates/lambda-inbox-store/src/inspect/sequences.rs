//! Finds sequences that are behind the values in their tables. This happens after logical
//! replication, which copies rows but leaves each sequence at its start.

use super::Inspector;

impl Inspector<'_> {
    /// Returns the tables whose `position` values are ahead of their sequence. The check stops at
    /// the first table or sequence that the role cannot read. It then returns what it has found so
    /// far, or `None` if it has found nothing.
    pub(super) async fn tables_ahead_of_sequence(&mut self) -> sqlx::Result<Option<Vec<String>>> {
        let outbox = self.schema.table("outbox");
        let parked = self.schema.table("inbox_parked");
        // No index covers all positions in the outbox, so the query samples its rows. Sent messages
        // count too, because a message keeps its position if it is resent.
        let samples = [
            "done_at IS NULL AND position IS NOT NULL ORDER BY destination, group_id, position",
            "done_at IS NULL ORDER BY due_at",
            "done_at IS NOT NULL ORDER BY done_at",
            "done_at IS NOT NULL ORDER BY done_at DESC",
        ];
        let samples = samples
            .map(|filter| format!("(SELECT position FROM {outbox} WHERE {filter} LIMIT 1000)"));
        let last_row_clause = "ORDER BY consumer DESC, position DESC LIMIT 1";
        let last_of_each_consumer = format!(
            "WITH RECURSIVE found AS ((SELECT consumer, position FROM {parked} {last_row_clause}) UNION ALL SELECT further.* FROM found, \
               LATERAL (SELECT consumer, position FROM {parked} WHERE consumer < found.consumer {last_row_clause}) AS further) TABLE found"
        );
        let mut ahead = Vec::new();
        for (table, sequence, rows_sql) in [
            ("outbox", "outbox_position", samples.join(" UNION ALL ")),
            (
                "inbox_parked",
                "inbox_parked_position_seq",
                last_of_each_consumer,
            ),
        ] {
            if !self.can_read(table).await? || !self.can_read(sequence).await? {
                return Ok(Some(ahead).filter(|tables| !tables.is_empty()));
            }
            // Reading a sequence always returns its latest value, regardless of the snapshot. So
            // concurrent inserts cannot make a healthy sequence appear to be behind.
            let sql = format!(
                "SELECT max(position) >= (SELECT last_value + is_called::int FROM {}) FROM ({rows_sql}) AS seen",
                self.schema.table(sequence)
            );
            if self.fetch_value(sql).await? == Some(true) {
                ahead.push(table.to_owned());
            }
        }
        Ok(Some(ahead))
    }

    /// Returns the consumers that have calls, but whose bit in `inbox_callers` is clear. A sequence
    /// without a value is safe, because every message then searches for its calls.
    pub(super) async fn unmarked_callers(&mut self) -> sqlx::Result<Vec<String>> {
        let callers = format!("{}()", self.schema.table("consumers_with_calls"));
        if !self.can_read("inbox_call").await? || !self.can_execute(&callers).await? {
            return Ok(Vec::new());
        }
        let sql = format!(
            "SELECT array_agg(name ORDER BY name) FROM {callers} AS name WHERE NOT {}(name)",
            self.schema.table("may_have_calls")
        );
        Ok(self.fetch_value(sql).await?.unwrap_or_default())
    }
}
