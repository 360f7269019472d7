//! The doctor on two functions under one consumer name.

use crate::support::World;

#[tokio::test]
async fn a_shared_name_is_found_until_it_is_accepted() {
    let mut world = World::migrated().await;
    let both = "SELECT lambda_inbox.note_reader('shop', it, it || '-queue') FROM unnest('{book,mail}'::text[]) AS it";
    world.sql(both).await;
    let report = world.run(&["doctor", "--json"]).failed_text(1);
    assert!(report.contains("consumer-name-shared"), "{report}");
    assert!(report.contains("book reads book-queue; mail reads mail-queue"));
    let told = world.run(&["doctor"]).failed_text(1);
    let accept = told.lines().find(|line| line.contains("UPDATE")).unwrap();
    world.sql(accept.trim_start_matches([' ', '-'])).await;
    assert!(!world.run(&["doctor"]).good().contains("consumer name"));
}

#[tokio::test]
async fn without_the_table_names_are_not_checked_until_the_next_migration() {
    let mut world = World::migrated().await;
    world.sql("DROP TABLE lambda_inbox.inbox_reader").await;
    assert!(world.run(&["doctor"]).good().contains("consumer name"));
    world.run(&["migrate", "--yes"]).good();
    assert!(!world.run(&["doctor"]).good().contains("consumer name"));
}
