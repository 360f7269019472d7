//! The doctor on tables with row-level security.

use crate::support::World;
use serde_json::Value;

/// A predefined role stands for the prune's, because a new role would be visible to other tests.
/// It is a member of `pg_read_all_stats`. `pg_signal_backend` stands for an application.
const SETUP: &str = "SET search_path = lambda_inbox; \
     CREATE FUNCTION open_transactions() RETURNS SETOF pg_stat_activity LANGUAGE sql AS 'TABLE pg_stat_activity LIMIT 0'; \
     GRANT EXECUTE ON FUNCTION open_transactions TO pg_monitor; \
     GRANT SELECT, UPDATE, DELETE ON inbox TO pg_monitor; \
     GRANT ALL ON FUNCTION open_transactions TO pg_signal_backend; GRANT ALL ON inbox TO pg_signal_backend; \
     ALTER TABLE inbox ENABLE ROW LEVEL SECURITY";

fn finding(world: &World) -> Option<Value> {
    let report = world.run(&["doctor", "--json"]).json_whatever_the_code();
    let findings = report["findings"].as_array().unwrap();
    findings
        .iter()
        .find(|finding| finding["code"] == "row-security")
        .cloned()
}

#[tokio::test]
async fn the_severity_depends_on_what_the_policies_allow_the_prune() {
    let mut world = World::migrated().await;
    world.sql(SETUP).await;
    for (policies, expected) in [
        (vec![], Some("warning")),
        (vec!["TO pg_signal_backend USING (true)"], Some("warning")),
        (
            vec!["FOR SELECT USING (true)", "FOR DELETE USING (true)"],
            Some("warning"),
        ),
        (
            vec!["USING (true)", "AS RESTRICTIVE USING (false)"],
            Some("warning"),
        ),
        (vec!["USING (false)"], Some("warning")),
        (vec!["AS RESTRICTIVE USING (true)"], Some("warning")),
        (vec!["USING (current_user = 'pg_monitor')"], Some("note")),
        (
            vec!["USING (true)", "AS RESTRICTIVE USING (consumer = 'mails')"],
            Some("note"),
        ),
        (vec!["USING (true)"], None),
        (
            vec![
                "TO pg_read_all_stats USING (true)",
                "USING (consumer = 'mails')",
            ],
            None,
        ),
    ] {
        world
            .sql("DROP POLICY IF EXISTS p0 ON inbox; DROP POLICY IF EXISTS p1 ON inbox")
            .await;
        for (number, policy) in policies.iter().enumerate() {
            world
                .sql(&format!("CREATE POLICY p{number} ON inbox {policy}"))
                .await;
        }
        let severity = finding(&world).map(|finding| finding["severity"].clone());
        assert_eq!(severity, expected.map(Value::from), "{policies:?}");
    }
}

#[tokio::test]
async fn an_owner_is_reported_only_if_security_is_forced_and_the_printed_fix_works() {
    let mut world = World::migrated().await;
    world.sql(SETUP).await;
    world
        .sql("ALTER TABLE inbox OWNER TO pg_monitor; REVOKE INSERT ON inbox FROM pg_monitor")
        .await;
    assert_eq!(finding(&world), None);
    world
        .sql("ALTER TABLE inbox FORCE ROW LEVEL SECURITY")
        .await;
    let found = finding(&world).unwrap();
    assert_eq!(found["subject"], "lambda_inbox.inbox");
    world.sql(found["fix"].as_str().unwrap()).await;
    assert_eq!(finding(&world), None);
}
