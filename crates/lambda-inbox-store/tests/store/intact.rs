//! A migration runs DDL only if there is something to repair.

use lambda_inbox_store::{Duty, Role, Schema, create_time_ordered, grant, migrate};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::{AssertSqlSafe, Executor, PgConnection};

/// Each right that the role `$1` has in the schema, as REVOKE names it.
const RIGHTS: &str = "SELECT privilege_type || ' ' || object FROM (\
      SELECT oid, 'ON SCHEMA ' || nspname, nspacl FROM pg_namespace \
      UNION ALL SELECT pronamespace, 'ON FUNCTION ' || oid::regprocedure, proacl FROM pg_proc \
      UNION ALL SELECT relnamespace, 'ON ' || oid::regclass, relacl FROM pg_class \
      UNION ALL SELECT relnamespace, format('(%I) ON %s', attname, oid::regclass), attacl \
        FROM pg_class JOIN pg_attribute ON attrelid = oid\
    ) AS objects (schema, object, acl), aclexplode(acl) \
    WHERE schema = 'lambda_inbox'::regnamespace AND pg_get_userbyid(grantee) = $1 ORDER BY 1";

struct World {
    pg: PgConnection,
    roles: Vec<(Role, Duty)>,
    _database: TestDatabase,
}

impl World {
    /// After a first deployment. The table `ddl` lists each later DDL statement.
    async fn new() -> Self {
        let database = TestDatabase::create().await.unwrap();
        let (mut pg, schema) = (database.connect().await.unwrap(), Schema::default());
        migrate(&mut pg, &schema).await.unwrap();
        create_time_ordered(&mut pg, &schema).await.unwrap();
        let mut roles = Vec::new();
        for duty in [Duty::Consumer, Duty::Prune] {
            let login = database.create_role(&[]).await.unwrap();
            let role = Role::new(login.get_username()).unwrap();
            grant(&mut pg, &schema, &role, duty).await.unwrap();
            roles.push((role, duty));
        }
        let watch = "CREATE TABLE ddl (tag text); \
            CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.ddl VALUES (tg_tag); END'; \
            CREATE EVENT TRIGGER note ON ddl_command_start EXECUTE FUNCTION note()";
        pg.execute(watch).await.unwrap();
        Self {
            pg,
            roles,
            _database: database,
        }
    }

    async fn run(&mut self, sql: &str) {
        let sql = format!("SET LOCAL search_path = lambda_inbox; {sql}");
        self.pg.execute(AssertSqlSafe(sql)).await.unwrap();
    }

    /// Counts the DDL since the last call.
    async fn ddl(&mut self) -> u64 {
        let deleted = self.pg.execute("DELETE FROM ddl").await;
        deleted.unwrap().rows_affected()
    }

    async fn ddl_of_a_migration(&mut self) -> u64 {
        self.ddl().await;
        migrate(&mut self.pg, &Schema::default()).await.unwrap();
        self.ddl().await
    }

    async fn describe(&mut self) -> String {
        let query = sqlx::query_scalar(include_str!("describe.sql"));
        query.fetch_one(&mut self.pg).await.unwrap()
    }

    async fn rights(&mut self, role: &Role) -> Vec<String> {
        let query = sqlx::query_scalar(RIGHTS).bind(role.name());
        query.fetch_all(&mut self.pg).await.unwrap()
    }
}

#[tokio::test]
async fn each_damage_is_repaired_and_then_no_ddl_runs() {
    let mut world = World::new().await;
    world
        .run("CREATE TABLE of_the_user (id int PRIMARY KEY)")
        .await;
    assert_eq!(world.ddl_of_a_migration().await, 0);
    let intact = world.describe().await;
    for damage in [
        "CREATE OR REPLACE FUNCTION stored_id(id text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT id'",
        "ALTER FUNCTION flush SECURITY INVOKER",
        "DROP FUNCTION take_from",
        "REVOKE ALL ON FUNCTION publish FROM PUBLIC",
        "GRANT ALL ON FUNCTION prune TO PUBLIC",
        "REVOKE ALL ON inbox_retention FROM PUBLIC",
        "DROP TRIGGER outbox_flush ON outbox",
        "ALTER TABLE inbox ENABLE TRIGGER inbox_commit",
        "DROP TRIGGER inbox_by_time_commit ON inbox_by_time",
        "ALTER TABLE inbox ADD CONSTRAINT inbox_status CHECK (true)",
        "ALTER TABLE inbox_reader DROP quarters",
        "DROP INDEX outbox_unsent",
        "DROP SEQUENCE inbox_flush",
        "DELETE FROM outbox_salt",
        "DELETE FROM migration",
    ] {
        world.run(damage).await;
        assert_ne!(world.ddl_of_a_migration().await, 0, "{damage}");
        assert!(world.describe().await == intact, "{damage}");
        assert_eq!(world.ddl_of_a_migration().await, 0, "{damage}");
    }
}

#[tokio::test]
async fn citus_is_set_up_once_even_if_it_is_installed_later() {
    let mut world = World::new().await;
    world
        .run(include_str!("../../../../tests/citus/stand_in.sql"))
        .await;
    assert_ne!(world.ddl_of_a_migration().await, 0);
    assert_eq!(world.ddl_of_a_migration().await, 0);
}

#[tokio::test]
async fn a_role_that_deletes_keys_gets_back_what_a_prune_needs() {
    let mut world = World::new().await;
    let (role, _) = world.roles.pop().unwrap();
    for (revoked, granted) in [
        ("ALL ON FUNCTION prune_log", "lambda_inbox.prune_log("),
        ("ALL ON inbox_reader", "SELECT ON lambda_inbox.inbox_reader"),
        ("SELECT ON inbox_parked", "SELECT (first_failed_at)"),
        ("UPDATE (strikes) ON inbox_parked", "UPDATE (strikes)"),
    ] {
        world
            .run(&format!("REVOKE {revoked} FROM {}", role.name()))
            .await;
        world.ddl_of_a_migration().await;
        assert!(
            world.rights(&role).await.concat().contains(granted),
            "{revoked}"
        );
    }
}

#[tokio::test]
async fn a_role_is_granted_its_rights_only_if_it_lacks_one() {
    let (mut world, schema) = (World::new().await, Schema::default());
    for (role, duty) in world.roles.clone() {
        world.ddl().await;
        grant(&mut world.pg, &schema, &role, duty).await.unwrap();
        assert_eq!(world.ddl().await, 0, "{duty:?}");
        let rights = world.rights(&role).await;
        assert!(rights.len() > 20);
        for right in &rights {
            world
                .run(&format!("REVOKE {right} FROM {}", role.name()))
                .await;
            grant(&mut world.pg, &schema, &role, duty).await.unwrap();
            assert_eq!(world.rights(&role).await, rights, "{right}");
        }
    }
}
