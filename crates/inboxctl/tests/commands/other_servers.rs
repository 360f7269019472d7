//! `migrate` and the doctor on a stand-in for Citus, and on a database with foreign tables.

use crate::support::{World, inboxctl, with_variables};
use lambda_inbox_testkit::postgres::is_left_out;

const STAND_IN: &str = include_str!("../../../../tests/citus/stand_in.sql");

#[tokio::test]
async fn on_citus_migrate_sets_up_whatever_the_doctor_finds_missing() {
    let mut world = World::empty().await;
    let schema = [("LAMBDA_INBOX_SCHEMA", "Shop$$1")];
    let run = |world: &World, line: &str| world.run_with(&Vec::from_iter(line.split(' ')), &schema);
    run(&world, "migrate --yes").good();
    let disable = r#"ALTER TABLE "Shop$$1".inbox DISABLE TRIGGER two_phase"#;
    for (change, gap) in [
        (STAND_IN, "of inbox is missing"),
        (disable, "of inbox is missing or disabled"),
        ("DELETE FROM pg_dist_partition", "does not know the table"),
    ] {
        world.sql(change).await;
        let report = run(&world, "doctor --json").json_whatever_the_code();
        let finding = &report["findings"][0];
        assert_eq!(
            [&finding["severity"], &finding["code"]],
            ["error", "citus-script-missing"]
        );
        assert!(finding["seen"].to_string().contains(gap), "{finding}");

        run(&world, "migrate --yes").good();
        run(&world, "doctor").good();
    }
    run(&world, "migrate --yes --time-ordered").good();
    run(&world, "doctor").good();

    world.sql(disable).await;
    let script = with_variables(&["migrate", "--print"], &schema).good();
    world.sql(&script).await;
    run(&world, "doctor").good();
    inboxctl(&["migrate", "--print", "--time-ordered"], None).failed(2);
}

#[tokio::test]
async fn the_doctor_warns_of_foreign_tables_and_extensions_that_write_elsewhere() {
    let mut world = World::migrated().await;
    let mut connection = world.database.connect().await.unwrap();
    let created = sqlx::raw_sql("CREATE EXTENSION file_fdw")
        .execute(&mut connection)
        .await;
    if created.is_err() && is_left_out("the contrib modules and a superuser") {
        return;
    }
    world
        .sql(
            "CREATE SERVER files FOREIGN DATA WRAPPER file_fdw; \
               CREATE FOREIGN TABLE prices () SERVER files OPTIONS (filename 'prices.csv'); \
               CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw",
        )
        .await;
    world.run(&["doctor"]).good();
    for (change, named) in [
        (
            "CREATE FOREIGN TABLE ledger () SERVER far",
            "has the foreign table ledger.",
        ),
        (
            "DROP FOREIGN TABLE ledger; CREATE EXTENSION dblink",
            "has the extension dblink.",
        ),
        // PL/Proxy does not come with Postgres.
        (
            "UPDATE pg_extension SET extname = 'plproxy' WHERE extname = 'dblink'",
            "has the extension plproxy.",
        ),
    ] {
        world.sql(change).await;
        let said = world.run(&["doctor", "--json"]).failed_text(1);
        assert!(said.contains(named) && said.contains("warning"), "{said}");
    }
    world
        .run(&[
            "doctor",
            "--accept",
            "foreign-writes-not-protected=We only read",
        ])
        .good();
}
