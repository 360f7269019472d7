//! PgBouncer between the consumers and the proxy. The other programs need the server itself.

use super::World;
use super::program::Variables;
use anyhow::Result;
use clap::ValueEnum;
use lambda_inbox_testkit::postgres::PgBouncer;

/// Fewer than the consumers have connections, so that sessions change hands all the time.
const SESSIONS: u32 = 12;

/// What the consumers know of their PgBouncer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Pooling {
    /// They have the setting for poolers
    On,
    /// They lack it, and PgBouncer drops their options
    Undeclared,
    /// PgBouncer tracks prepared statements, and they keep theirs (needs PgBouncer 1.21)
    Tracking,
}

pub(crate) struct Pooler {
    pgbouncer: PgBouncer,
    pooling: Pooling,
}

impl Pooler {
    pub(crate) async fn start(world: &World, pooling: Pooling) -> Result<Self> {
        // After an outage, PgBouncer would refuse all clients for 15 s.
        let mut settings = vec![("server_login_retry", "1")];
        settings.extend(match pooling {
            Pooling::On => None,
            Pooling::Undeclared => {
                Some(("ignore_startup_parameters", "extra_float_digits, options"))
            }
            Pooling::Tracking => Some(("max_prepared_statements", "100")),
        });
        let server = world.proxy.options(&world.cluster.options());
        let pgbouncer = PgBouncer::start_with(&server, SESSIONS, &settings).await?;
        Ok(Self { pgbouncer, pooling })
    }

    pub(crate) fn variables(&self) -> Variables {
        let setting = match self.pooling {
            Pooling::On => "on",
            Pooling::Undeclared => "off",
            Pooling::Tracking => "tracking",
        };
        vec![
            ("DATABASE_URL", self.pgbouncer.url()),
            ("LAMBDA_INBOX_DB_POOLED", setting.into()),
        ]
    }
}
