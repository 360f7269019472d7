//! The inbox's objects belong to the owner of the table `inbox`, whoever migrates.

use crate::dumps::dump;
use lambda_inbox_store::inspect::{WRONG_OWNERS, examine};
use lambda_inbox_store::{
    Duty, Retention, Role, Schema, citus_gaps, citus_script, create_time_ordered, grant, migrate,
    migration_script,
};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::time::Duration;

/// A role that is no superuser, with its session.
struct User {
    name: String,
    connection: PgConnection,
}

impl User {
    async fn new(database: &TestDatabase) -> Self {
        let options = database.create_role(&[]).await.unwrap();
        Self {
            name: options.get_username().to_owned(),
            connection: PgConnection::connect_with(&options).await.unwrap(),
        }
    }
}

struct World {
    superuser: PgConnection,
    owner: User,
    /// A member of the owner's role, as an administrator on RDS is.
    admin: User,
    database: TestDatabase,
}

impl World {
    /// The owner has run `sql`, which creates the schema.
    async fn new(sql: &str) -> Self {
        let database = TestDatabase::create().await.unwrap();
        let mut superuser = database.connect().await.unwrap();
        let (mut owner, admin) = (User::new(&database).await, User::new(&database).await);
        let membership = format!(
            "GRANT {0} TO {1}; GRANT ALL ON SCHEMA public TO {0}",
            owner.name, admin.name
        );
        run(&mut superuser, &membership).await;
        run(&mut owner.connection, sql).await;
        Self {
            superuser,
            owner,
            admin,
            database,
        }
    }

    /// The owner has created the latest version.
    async fn migrated() -> Self {
        Self::new(&migration_script(&Schema::default())).await
    }

    /// The owner has restored a dump of this version, without its time-ordered table.
    async fn restored(version: &str) -> Self {
        Self::new(&(dump(version) + "DROP TABLE IF EXISTS lambda_inbox.inbox_by_time")).await
    }

    /// The administrator has migrated to version 10, which did not transfer these objects.
    async fn damaged() -> Self {
        let mut world = Self::restored("10").await;
        let sql = "ALTER TABLE lambda_inbox.migration OWNER TO CURRENT_USER; \
                   ALTER FUNCTION lambda_inbox.place_published OWNER TO CURRENT_USER";
        run(&mut world.admin.connection, sql).await;
        assert_ne!(world.not_the_owners().await, NOTHING);
        world
    }

    /// This asks for all that is in the schema, so it also finds an object that `wrong_owners.sql` lacks.
    async fn not_the_owners(&mut self) -> Vec<String> {
        let sql = "SELECT DISTINCT name::text FROM (\
                     SELECT relname, relnamespace, relowner FROM pg_class \
                     UNION ALL SELECT proname, pronamespace, proowner FROM pg_proc \
                     UNION ALL SELECT typname, typnamespace, typowner FROM pg_type WHERE typcategory <> 'A'\
                   ) AS objects (name, schema, owner) \
                   WHERE schema = 'lambda_inbox'::regnamespace AND pg_get_userbyid(owner) <> $1 ORDER BY 1";
        let names = sqlx::query_scalar(sql).bind(&self.owner.name);
        names.fetch_all(&mut self.superuser).await.unwrap()
    }
}

const NOTHING: [&str; 0] = [];

async fn run(connection: &mut PgConnection, sql: &str) {
    let statements = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
    statements.execute(connection).await.unwrap();
}

/// The error is the whole text, with the server's answer.
async fn migrate_as(connection: &mut PgConnection) -> Result<(), String> {
    let migrated = migrate(connection, &Schema::default()).await;
    migrated.map(drop).map_err(|error| format!("{error:?}"))
}

/// The statements that the doctor would print.
async fn doctors_fix(connection: &mut PgConnection) -> Option<String> {
    let (schema, limit) = (Schema::default(), Duration::from_secs(30));
    let facts = examine(connection, &schema, &[], &Retention::default(), limit).await;
    let mut differences = facts.unwrap().differences.into_iter();
    let found = differences.find(|it| it.table == WRONG_OWNERS);
    found.map(|it| it.missing.join("\n"))
}

#[tokio::test]
async fn an_administrator_keeps_nothing_and_the_owner_can_go_on() {
    let schema = Schema::default();
    for (version, is_superuser) in [("2", true), ("2", false), ("5", true), ("5", false)] {
        let mut world = World::restored(version).await;
        let prune = Role::new(User::new(&world.database).await.name).unwrap();
        let mut admin = world.database.connect().await.unwrap();
        if !is_superuser {
            run(&mut admin, &format!("SET ROLE {}", world.admin.name)).await;
        }
        migrate_as(&mut admin).await.unwrap();
        assert_eq!(world.not_the_owners().await, NOTHING);
        create_time_ordered(&mut admin, &schema).await.unwrap();
        assert_eq!(world.not_the_owners().await, NOTHING);
        let duty = Duty::Prune;
        grant(&mut admin, &schema, &prune, duty).await.unwrap();
        assert_eq!(world.not_the_owners().await, NOTHING);

        let owner = &mut world.owner.connection;
        migrate_as(owner).await.unwrap();
        grant(owner, &schema, &prune, duty).await.unwrap();
    }
}

#[tokio::test]
async fn a_run_with_nothing_due_hands_over_all_of_ours_and_keeps_the_grants() {
    let mut world = World::migrated().await;
    let (schema, consumer) = (Schema::default(), &mut User::new(&world.database).await);
    let (owner, role) = (&mut world.owner, Role::new(&consumer.name).unwrap());
    create_time_ordered(&mut owner.connection, &schema)
        .await
        .unwrap();
    let granted = grant(&mut owner.connection, &schema, &role, Duty::Consumer);
    granted.await.unwrap();
    let damage = format!(
        "REASSIGN OWNED BY {0} TO {1}; ALTER SCHEMA lambda_inbox OWNER TO {0}; ALTER TABLE lambda_inbox.inbox OWNER TO {0}",
        owner.name, world.admin.name
    );
    run(&mut world.superuser, &damage).await;

    migrate_as(&mut world.admin.connection).await.unwrap();
    assert_eq!(world.not_the_owners().await, NOTHING);
    let work = "BEGIN; SELECT lambda_inbox.claim('payments', 'm-1'); \
                INSERT INTO lambda_inbox.outbox (id, destination, position, body, attributes, delay_seconds) \
                VALUES (gen_random_uuid(), 'orders.fifo', -1, '', '{}', 0); COMMIT";
    run(&mut consumer.connection, work).await;
}

#[tokio::test]
async fn the_users_own_objects_in_the_schema_keep_their_owner() {
    let mut world = World::restored("5").await;
    let theirs = "SET search_path = lambda_inbox; CREATE TABLE inbox_archive (); CREATE SEQUENCE outbox_number; \
                  CREATE TYPE mood AS ENUM (); CREATE FUNCTION claim(integer) RETURNS integer RETURN 1; RESET ALL";
    run(&mut world.admin.connection, theirs).await;
    migrate_as(&mut world.admin.connection).await.unwrap();
    assert_eq!(
        world.not_the_owners().await,
        ["claim", "inbox_archive", "mood", "outbox_number"]
    );
}

/// Without its table the prune could make no partitions, and claims would fail after a week.
#[tokio::test]
async fn the_prune_keeps_the_time_ordered_table_and_gets_an_administrators_partition() {
    let mut world = World::restored("5").await;
    let prune = User::new(&world.database).await.name;
    let made = create_time_ordered(&mut world.owner.connection, &Schema::default()).await;
    made.unwrap();
    let sql = format!(
        "ALTER TABLE lambda_inbox.inbox_by_time OWNER TO {prune}; \
         CREATE TABLE lambda_inbox.old PARTITION OF lambda_inbox.inbox_by_time FOR VALUES FROM ('2019-01-01Z') TO ('2019-01-02Z')"
    );
    run(&mut world.superuser, &sql).await;
    migrate_as(&mut world.superuser).await.unwrap();
    migrate_as(&mut world.owner.connection).await.unwrap();
    let sql = "SELECT tablename::text FROM pg_tables WHERE tableowner = $1 ORDER BY 1";
    let tables = sqlx::query_scalar(sql).bind(prune);
    let tables: Vec<String> = tables.fetch_all(&mut world.superuser).await.unwrap();
    assert_eq!(tables, ["inbox_by_time", "old"]);
}

#[tokio::test]
async fn an_owner_who_cannot_take_an_object_is_told_the_statements() {
    let mut world = World::damaged().await;
    let error = migrate_as(&mut world.owner.connection).await.unwrap_err();
    let fix = doctors_fix(&mut world.owner.connection).await.unwrap();
    assert!(error.contains("let an administrator run"), "{error}");
    assert!(error.contains(&fix.replace('\n', " ")[..fix.len() - 1]));

    run(&mut world.admin.connection, &fix).await;
    assert_eq!(world.not_the_owners().await, NOTHING);
    assert_eq!(doctors_fix(&mut world.owner.connection).await, None);
    migrate_as(&mut world.owner.connection).await.unwrap();
}

#[tokio::test]
async fn an_administrator_who_cannot_hand_over_changes_nothing_and_is_told_why() {
    let mut world = World::restored("5").await;
    let (owner, admin) = (&world.owner.name, &world.admin.name);
    let sql = format!(
        "ALTER SCHEMA lambda_inbox OWNER TO {admin}; GRANT USAGE ON SCHEMA lambda_inbox TO {owner}"
    );
    run(&mut world.superuser, &sql).await;
    let error = migrate_as(&mut world.admin.connection).await.unwrap_err();
    let fix = format!("GRANT USAGE, CREATE ON SCHEMA lambda_inbox TO {owner}");
    assert!(error.contains(&fix), "{error}");
    assert_eq!(world.not_the_owners().await, NOTHING);
}

/// No migration changes the functions of `prune.sql`, which an administrator may have run by hand.
#[tokio::test]
async fn a_wrong_owner_that_is_not_in_the_way_does_not_stop_the_owner() {
    let mut world = World::migrated().await;
    let prune = User::new(&world.database).await.name;
    let script = include_str!("../../roles/prune.sql").replace("lambda_inbox_prune", &prune);
    run(&mut world.superuser, &script).await;
    migrate_as(&mut world.owner.connection).await.unwrap();
    let fix = doctors_fix(&mut world.owner.connection).await.unwrap();
    assert!(fix.contains("session_waits() OWNER TO"), "{fix}");
}

/// After `pg_restore -t inbox --no-owner`, the one table belongs to whoever has restored it.
#[tokio::test]
async fn a_role_that_would_lose_its_rights_keeps_its_objects() {
    let mut world = World::migrated().await;
    let restored = format!(
        "ALTER TABLE lambda_inbox.inbox OWNER TO CURRENT_USER; GRANT ALL ON lambda_inbox.inbox TO {}",
        world.owner.name
    );
    run(&mut world.superuser, &restored).await;
    migrate_as(&mut world.superuser).await.unwrap();
    run(
        &mut world.owner.connection,
        "DELETE FROM lambda_inbox.outbox",
    )
    .await;
    assert!(doctors_fix(&mut world.superuser).await.is_some());
}

#[tokio::test]
async fn no_function_goes_to_an_owner_who_cannot_run_it() {
    let mut world = World::new("CREATE SCHEMA lambda_inbox").await;
    migrate_as(&mut world.superuser).await.unwrap();
    let stranger = User::new(&world.database).await.name;
    let sql = format!("ALTER TABLE lambda_inbox.inbox OWNER TO {stranger}");
    run(&mut world.superuser, &sql).await;
    let error = migrate_as(&mut world.superuser).await.unwrap_err();
    let fix = format!("GRANT USAGE, CREATE ON SCHEMA lambda_inbox TO {stranger}");
    assert!(error.contains(&fix), "{error}");

    run(&mut world.superuser, &fix).await;
    migrate_as(&mut world.superuser).await.unwrap();
    assert_eq!(doctors_fix(&mut world.superuser).await, None);
}

#[tokio::test]
async fn no_function_goes_to_a_role_that_has_restored_only_the_inbox() {
    let mut world = World::damaged().await;
    let restorer = User::new(&world.database).await.name;
    let restored = format!(
        "ALTER FUNCTION lambda_inbox.place_published() OWNER TO CURRENT_USER; \
         GRANT ALL ON SCHEMA lambda_inbox TO {restorer}; ALTER TABLE lambda_inbox.inbox OWNER TO {restorer}"
    );
    run(&mut world.superuser, &restored).await;
    migrate_as(&mut world.superuser).await.unwrap();
    let publish = "INSERT INTO lambda_inbox.outbox (id, destination, position, body, attributes, delay_seconds) \
                   VALUES (gen_random_uuid(), 'orders.fifo', -1, '', '{}', 0)";
    run(&mut world.owner.connection, publish).await;
}

const CITUS: &str = include_str!("../../../../tests/citus/stand_in.sql");

#[tokio::test]
async fn what_a_migration_creates_for_citus_belongs_to_the_owner() {
    let (mut world, schema) = (World::restored("18").await, Schema::default());
    run(&mut world.superuser, CITUS).await;
    migrate_as(&mut world.admin.connection).await.unwrap();
    assert_eq!(world.not_the_owners().await, NOTHING);
    let owner = &mut world.owner.connection;
    assert_eq!(citus_gaps(owner, &schema).await.unwrap(), None);
    create_time_ordered(owner, &schema).await.unwrap();
    assert_eq!(citus_gaps(owner, &schema).await.unwrap(), None);
    assert_eq!(doctors_fix(owner).await, None);

    let restored = "ALTER TABLE lambda_inbox.inbox_two_phase OWNER TO CURRENT_USER; \
                    ALTER FUNCTION lambda_inbox.commit_in_two_phases OWNER TO CURRENT_USER";
    run(&mut world.superuser, restored).await;
    migrate_as(&mut world.superuser).await.unwrap();
    assert_eq!(world.not_the_owners().await, NOTHING);
}

#[tokio::test]
async fn on_citus_an_owner_who_cannot_change_the_prunes_table_is_told_the_remedy() {
    let mut world = World::new(&dump("32")).await;
    let prune = User::new(&world.database).await.name;
    let sql = format!("{CITUS} ALTER TABLE lambda_inbox.inbox_by_time OWNER TO {prune}");
    run(&mut world.superuser, &sql).await;
    let error = migrate_as(&mut world.owner.connection).await.unwrap_err();
    assert!(
        error.contains("migrate once as an administrator"),
        "{error}"
    );
    migrate_as(&mut world.superuser).await.unwrap();
    migrate_as(&mut world.owner.connection).await.unwrap();
}

#[tokio::test]
async fn the_script_for_citus_says_what_it_lacks() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    for (before, lack) in [
        ("SELECT", "does not have Citus"),
        (CITUS, "run the migrations first"),
    ] {
        run(&mut connection, before).await;
        let script = sqlx::raw_sql(AssertSqlSafe(citus_script(&Schema::default())));
        let error = script.execute(&mut connection).await.unwrap_err();
        assert!(error.to_string().contains(lack), "{error}");
    }
}
