//! Creates and upgrades the tables. The function can be invoked directly, or used as a
//! CloudFormation custom resource.

use crate::connect::connect_with_retries;
use crate::custom_resource::CustomResource;
use crate::error::{FunctionError, query_with_deadline};
use crate::settings::FunctionSettings;
use crate::time_left::{custom_resource_deadline, work_deadline};
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Duty, Layout, create_time_ordered, grant};
use lambda_runtime::LambdaEvent;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use sqlx::{Executor, PgConnection};
use std::error::Error;
use std::pin::Pin;
use tokio::time::{Instant, timeout_at};

/// Switches the session's role from `USER_clone` to `USER`. Secrets Manager's alternating-users
/// rotation logs in as each of them in turn, and both can use a new object only if `USER` owns it.
/// The migration, which runs before this query, tries to reassign the clone's existing objects to
/// `USER`. If the clone still owns any, the role is not switched and the query returns a warning.
const SET_ORIGINAL_ROLE_SQL: &str = "SELECT CASE WHEN NOT EXISTS (SELECT FROM pg_shdepend JOIN pg_database AS d ON d.oid = dbid
        WHERE datname = current_database() AND refobjid = member AND deptype = 'o' AND classid <> 'pg_default_acl'::regclass)
      THEN left(set_config('role', rolname, false), 0)
      ELSE format('the next rotation may stop the consumer: run REASSIGN OWNED BY %I TO %I', current_user, rolname) END AS warning
    FROM pg_auth_members JOIN pg_roles ON pg_roles.oid = roleid
    WHERE pg_get_userbyid(member) = current_user AND rolname || '_clone' = current_user AND rolcanlogin";

/// The response of the migrate function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrateAnswer {
    /// The name of the schema.
    pub schema: String,
    /// The schema's version before the migration, or 0 if it did not exist.
    pub before: i64,
    /// The schema's version after the migration.
    pub after: i64,
    /// `keyed` or `time-ordered`.
    // Use the full path of `str`, because serde's derive would try to borrow a plain `&str` from
    // the input.
    #[serde(deserialize_with = "deserialize_layout")]
    pub layout: &'static std::primitive::str,
    /// Partitions that were created.
    pub partitions_created: Vec<String>,
    /// The database roles that were granted privileges.
    pub roles: Vec<String>,
}

fn deserialize_layout<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<&'static str, D::Error> {
    let layout = Layout::named(&String::deserialize(deserializer)?).map(Layout::name);
    layout.ok_or_else(|| serde::de::Error::custom("unknown layout"))
}

impl MigrateAnswer {
    /// Returns the attributes that a stack can read with `Fn::GetAtt`.
    fn cloud_formation_attributes(&self) -> Value {
        json!({
            "Schema": self.schema,
            "VersionBefore": self.before.to_string(),
            "VersionAfter": self.after.to_string(),
            "Layout": self.layout,
        })
    }
}

/// The future returned by the `own_migration` callback of [`migrate_with`].
pub type OwnTables<'c> =
    Pin<Box<dyn Future<Output = Result<(), Box<dyn Error + Send + Sync>>> + Send + 'c>>;

type OwnMigration = Box<dyn for<'c> FnOnce(&'c mut PgConnection) -> OwnTables<'c> + Send>;

/// Creates or upgrades the tables. Then creates the database roles that the environment lists, and
/// grants them the privileges they need.
///
/// The event is either a plain object or a CloudFormation custom resource request. In a plain
/// object, the `layout` field (`"keyed"` or `"time-ordered"`) overrides the environment. For a
/// CloudFormation request, the response is sent to its `ResponseURL`.
///
/// The function fails if its network has no route to a destination in `LAMBDA_INBOX_PUBLISH_TO`.
///
/// Concurrent invocations are safe, because they wait for each other.
///
/// # Errors
/// Returns a [`FunctionError`] if the migration fails, unless the failure was reported to
/// CloudFormation.
pub async fn migrate(event: LambdaEvent<Value>) -> Result<Value, FunctionError> {
    migrate_with(event, |_| Box::pin(std::future::ready(Ok(())))).await
}

/// Like [`migrate`], but then runs `own_migration` on the same connection. Use `own_migration` to
/// create the consumer's own tables, and to grant its role access to them.
///
/// `own_migration` runs on every migration, so it must be idempotent, as sqlx's `Migrator` is. If
/// it fails, the deployment fails too, but the inbox's tables and roles remain. It is cancelled
/// shortly before the function times out. For a CloudFormation request, it is cancelled after about
/// two thirds of that time, so that CloudFormation still receives a response.
///
/// `own_migration` may take session-level locks, because the connection is either direct or goes
/// through a pooler in session mode. sqlx's `Migrator` takes such a lock, so concurrent runs wait
/// for each other. Other code must take its own lock, or tolerate concurrent runs.
///
/// To use sqlx's `Migrator`, call `sqlx::migrate!().run_direct(None, owner, false)`, because `run`
/// doesn't compile in a `Send` future that borrows the connection. `examples/generated-project.md`
/// has a complete example, and the build script that it needs.
///
/// # Errors
/// Returns the same errors as [`migrate`], and [`FunctionError::Own`] if `own_migration` fails.
pub async fn migrate_with<F>(
    event: LambdaEvent<Value>,
    own_migration: F,
) -> Result<Value, FunctionError>
where
    F: for<'c> FnOnce(&'c mut PgConnection) -> OwnTables<'c> + Send + 'static,
{
    let own_migration: OwnMigration = Box::new(own_migration);
    let context = event.context;
    match CustomResource::from_event(&event.payload) {
        None => {
            let answer =
                run_migration(event.payload, own_migration, work_deadline(&context)).await?;
            serde_json::to_value(answer).map_err(FunctionError::Input)
        }
        Some(resource) => {
            let until = custom_resource_deadline(&context);
            let result = match resource.request_type.as_str() {
                // Deleting the stack keeps the data. To delete the data, drop the schema.
                "Delete" => Ok(json!({})),
                "Create" | "Update" => {
                    let answer =
                        run_migration(resource.resource_properties.clone(), own_migration, until)
                            .await;
                    answer.map(|answer| answer.cloud_formation_attributes())
                }
                _ => Err(FunctionError::Input(serde::de::Error::custom(
                    "RequestType is none of Create, Update and Delete",
                ))),
            };
            let result = result.map_err(|error| chain(&error));
            if let Err(reason) = &result {
                tracing::error!(reason, "the migration failed");
            }
            resource.respond(result, work_deadline(&context)).await?;
            Ok(Value::Null)
        }
    }
}

/// The input of the `migrate` command.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct Migrate {
    /// Also create the time-ordered table, for many millions of keys.
    #[serde(alias = "Layout")]
    #[cfg_attr(
        feature = "clap",
        arg(
            long = "time-ordered",
            num_args = 0,
            default_missing_value = "time-ordered"
        )
    )]
    layout: Option<String>,
}

/// Connects, sets up the inbox's tables and roles, and runs `own_migration`.
async fn run_migration(
    input: Value,
    own_migration: OwnMigration,
    until: Instant,
) -> Result<MigrateAnswer, FunctionError> {
    let command = match input.is_object() {
        true => serde_json::from_value(input).map_err(FunctionError::Input)?,
        false => Migrate::default(),
    };
    let settings = FunctionSettings::from_env()?;
    let layout = match command.layout {
        Some(name) => Layout::named(&name).ok_or(FunctionError::Layout(name))?,
        None => settings.layout,
    };
    let work = async {
        #[cfg(feature = "sqs")]
        crate::route::check_routes(&settings.publish_to).await?;
        let mut connection = connect_with_retries(until).await?;
        let answer = create_tables_and_roles(&mut connection, &settings, layout, until).await?;
        own_migration(&mut connection)
            .await
            .map_err(FunctionError::Own)?;
        Ok::<_, FunctionError>(answer)
    };
    let answer = timeout_at(until, work)
        .await
        .map_err(|_| FunctionError::OutOfTime)??;
    tracing::info!(before = answer.before, after = answer.after, "migrated");
    Ok(answer)
}

/// Runs the migrations, creates the time-ordered table if requested, and sets up the roles.
async fn create_tables_and_roles(
    connection: &mut PgConnection,
    settings: &FunctionSettings,
    layout: Layout,
    until: Instant,
) -> Result<MigrateAnswer, FunctionError> {
    let schema = &settings.schema;
    let migrated = lambda_inbox_store::migrate(connection, schema).await?;
    for row in query_with_deadline(until, connection.fetch_all(SET_ORIGINAL_ROLE_SQL)).await? {
        let warning: &str = sqlx::Row::try_get(&row, 0).unwrap_or_default();
        if !warning.is_empty() {
            tracing::warn!("{warning}");
        }
    }
    let mut answer = MigrateAnswer {
        schema: schema.name().to_owned(),
        before: migrated.before,
        after: migrated.after,
        layout: layout.name(),
        partitions_created: Vec::new(),
        roles: Vec::new(),
    };
    if layout == Layout::TimeOrdered {
        let created = create_time_ordered(connection, schema).await?;
        answer.partitions_created = created.partitions;
    }
    let consumer_duty = settings
        .consumers_pooled
        .map_or(Duty::Consumer, Duty::PooledConsumer);
    let consumers = settings.consumer_roles.iter();
    let roles = consumers
        .map(|role| (role, consumer_duty))
        .chain(settings.prune_role.iter().map(|role| (role, Duty::Prune)));
    for (role, duty) in roles {
        grant(connection, schema, role, duty).await?;
        answer.roles.push(role.name().to_owned());
    }
    Ok(answer)
}
