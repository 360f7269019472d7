//! Passwords, TLS and variables.

use crate::support::*;
use lambda_inbox::redis::RedisInbox;
use lambda_inbox_testkit::tls::Authority;

const URL: &str = "LAMBDA_INBOX_REDIS_URL";

/// Runs the example with one message, and returns all that it prints.
async fn example(variables: &[(&str, &str)]) -> String {
    let event = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&event, one("m", "hello").to_string()).unwrap();
    let tests = std::env::current_exe().unwrap();
    let program = tests
        .ancestors()
        .nth(2)
        .unwrap()
        .join("examples/redis_mailer");
    let mut command = tokio::process::Command::new(program);
    command
        .env_clear()
        .env("LAMBDA_INBOX_EVENT_FILE", event.path());
    let output = command
        .envs(variables.iter().copied())
        .output()
        .await
        .unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test]
async fn a_user_with_the_rights_that_the_guide_names_is_enough_and_no_error_shows_a_password() {
    let world = world!();
    let rights = "on >secret#1 ~lambda-inbox|* +eval +get +set +del +info +ping +cluster|slots";
    let command = ["ACL", "SETUSER", "mail"]
        .into_iter()
        .chain(rights.split(' '));
    world.ask(&command.collect::<Vec<_>>()).await;
    world
        .ask(&["ACL", "SETUSER", "idle", "on", ">secret"])
        .await;
    world
        .ask(&["CONFIG", "SET", "requirepass", "another"])
        .await;
    for (login, text) in [
        ("mail:secret%231@", "m: processed"),
        ("mail:secret@", "check the URL's user and password"),
        ("idle:secret@", "the user needs EVAL"),
        ("", "the URL needs a password"),
    ] {
        let url = format!(" redis://{login}{}\r\n", world.proxy.addr());
        let said = example(&[(URL, &url)]).await;
        assert!(said.contains(text) && !said.contains("secret"), "{said}");
    }
}

#[test]
fn a_url_that_cannot_be_read_is_refused_without_being_shown() {
    for url in [
        "",
        "secret.example:6379",
        "postgres://app:secret@db.example/shop",
        "redis://secret:1#2@cache.example",
        "redis://secret:1/2@cache.example",
        "redis://secret:1?2@cache.example",
        "rediss://cache.example#insecure",
    ] {
        let error = RedisInbox::builder("mail", url)
            .build()
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(URL) && !error.contains("secret"),
            "{url}: {error}"
        );
    }
    let builder = RedisInbox::builder("mail", "rediss://:secret@cache.example");
    assert!(!format!("{builder:?}").contains("secret"));
    assert!(!format!("{:?}", builder.build().unwrap()).contains("secret"));
}

#[tokio::test]
async fn variables_are_read_and_a_wrong_one_is_named() {
    let world = world!();
    let url = world.redis.url();
    assert!(
        example(&[])
            .await
            .contains("LAMBDA_INBOX_REDIS_URL is not set")
    );
    for (name, value, text) in [
        ("LAMBDA_INBOX_CONCURRENCY", "0", "at least 1"),
        ("LAMBDA_INBOX_CONCURRENCY", "many", "a whole number"),
        (
            "LAMBDA_INBOX_RETENTION_PER_CONSUMER",
            "mail=35d",
            "its own LAMBDA_INBOX_RETENTION",
        ),
        ("LAMBDA_INBOX_RETENTION", "14", "such as 14d"),
        (
            "LAMBDA_INBOX_REDIS_URI",
            "x",
            "did you mean LAMBDA_INBOX_REDIS_URL",
        ),
        ("LAMBDA_INBOX_RETENTION", " 36h\n", "m: processed"),
        ("LAMBDA_INBOX_LAYOUT", "time-ordered", "m: duplicate"),
    ] {
        let said = example(&[(URL, &url), (name, value)]).await;
        assert!(said.contains(text), "{name}: {said}");
    }
    assert!((MINUTE * 60 * 47..MINUTE * 60 * 49).contains(&world.life("m").await));
}

#[tokio::test]
async fn a_server_that_can_evict_keys_is_refused_unless_the_risk_is_accepted() {
    const ALLOW: &str = "LAMBDA_INBOX_REDIS_ALLOW_EVICTION";
    let world = world!();
    let url = world.redis.url();
    for (limit, policy, allow, is_refused) in [
        ("64mb", "allkeys-lfu", "", true),
        ("64mb", "volatile-ttl", "off", true),
        ("64mb", "volatile-ttl", "on", false),
        ("64mb", "noeviction", "", false),
        ("0", "allkeys-lfu", "", false),
    ] {
        world.ask(&["FLUSHALL"]).await;
        world.ask(&["CONFIG", "SET", "maxmemory", limit]).await;
        world
            .ask(&["CONFIG", "SET", "maxmemory-policy", policy])
            .await;
        let said = example(&[(URL, &url), (ALLOW, allow)]).await;
        assert_eq!(said.contains("m: processed"), !is_refused, "{said}");
        for remedy in ["set maxmemory-policy to noeviction", ALLOW] {
            assert_eq!(said.contains(remedy), is_refused, "{said}");
        }
    }
}

#[tokio::test]
async fn no_handler_runs_on_a_server_that_can_evict_keys_until_the_builder_allows_it() {
    let world = world!(
        "--maxmemory",
        "32mb",
        "--maxmemory-policy",
        "volatile-random"
    );
    assert!(deliver(&world.function(), one("m", "hello")).await.is_err());
    assert!(world.runs().is_empty());

    let function = world.serve(world.inbox().allow_eviction(true));
    deliver(&function, one("m", "hello")).await.unwrap();
    assert_eq!(world.runs(), ["m"]);
}

#[tokio::test]
async fn with_tls_the_server_must_prove_who_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name).to_str().unwrap().to_owned()
    };
    let authority = Authority::new("ours").unwrap();
    let identity = authority.issue(["127.0.0.1"]).unwrap();
    let (certificate, key) = (
        file("crt", identity.certificate()),
        file("key", identity.key()),
    );
    let port = free_port();
    let _world = world!(
        "--tls-port",
        &port,
        "--tls-cert-file",
        &certificate,
        "--tls-key-file",
        &key,
        "--tls-auth-clients",
        "no"
    );
    let ours = file("ours", authority.certificate());
    let other = file("other", Authority::new("other").unwrap().certificate());
    for (scheme, trusted, text) in [
        ("rediss", &other, "SSL_CERT_FILE"),
        ("redis", &ours, "begins with rediss://"),
        ("rediss", &ours, "m: processed"),
    ] {
        let url = format!("{scheme}://127.0.0.1:{port}");
        let said = example(&[(URL, &url), ("SSL_CERT_FILE", trusted)]).await;
        assert!(said.contains(text), "{said}");
    }
}
