//! Counts what is read, by the server's own statistics. That needs no extension, and sees into functions and triggers.

use crate::tables::{Reads, Tables};
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::sleep;

/// What some dozens of look-ups may read of a table.
const FEW: i64 = 1_000;

impl Tables {
    /// Runs `work`, which may read a few rows of each table, and `more` of some. It must close connections that it opens.
    pub(crate) async fn measure(
        &mut self,
        what: &str,
        more: &[(&str, i64)],
        work: impl AsyncFnOnce(&mut PgConnection),
    ) {
        let before = match self.reads.take() {
            Some(reads) => reads,
            None => self.read_so_far().await,
        };
        work(&mut self.database.connect().await.unwrap()).await;
        let after = self.read_so_far().await;
        assert_ne!(before, after, "{what}: the server has counted nothing");
        for (table, now) in after.iter().filter(|(table, now)| before[*table] != **now) {
            let (rows, pages) = (now.0 - before[table].0, now.1 - before[table].1);
            let line = format!("{what}: {rows} rows and {pages} index pages of {table}");
            println!("{line}");
            let more = more.iter().find(|(name, _)| name == table);
            if rows.max(pages) > FEW + more.map_or(0, |(_, more)| *more) {
                self.too_much.push(line);
            }
        }
        self.reads = Some(after);
    }

    async fn read_so_far(&self) -> Reads {
        let mut connection = self.database.connect().await.unwrap();
        // A session reports its counts when it ends, at the latest.
        let others = "SELECT EXISTS (SELECT FROM pg_stat_activity \
             WHERE datname = current_database() AND usename IS NOT NULL AND pid <> pg_backend_pid())";
        while sqlx::query_scalar(others)
            .fetch_one(&mut connection)
            .await
            .unwrap()
        {
            sleep(Duration::from_millis(5)).await;
        }
        // PostgreSQL 14 answers from a file that may be half a second old.
        if connection.server_version_num() < Some(150_000) {
            sleep(Duration::from_millis(600)).await;
        }
        let sql = "SELECT c.relname::text, \
               sum(seq_tup_read + (SELECT coalesce(sum(idx_tup_read), 0) FROM pg_stat_user_indexes AS i WHERE i.relid = t.relid))::int8, \
               coalesce(sum(idx_blks_read + idx_blks_hit), 0)::int8 \
             FROM pg_stat_user_tables AS t JOIN pg_statio_user_tables USING (relid) \
               JOIN pg_class AS c ON c.oid = coalesce(pg_partition_root(relid), relid) GROUP BY 1";
        let reads: Vec<(String, i64, i64)> = sqlx::query_as(sql)
            .fetch_all(&mut connection)
            .await
            .unwrap();
        reads
            .into_iter()
            .map(|(table, rows, pages)| (table, (rows, pages)))
            .collect()
    }
}
