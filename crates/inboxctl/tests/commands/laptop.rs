//! The ways in which a user's machine reaches AWS.

use crate::redrive::sqs;
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::tempdir;
use wiremock::MockServer;

const KEYS: &str = "aws_access_key_id = LAPTOP\naws_secret_access_key = test";
/// The two Regions need two clients.
const REDRIVE: &str = "redrive --from http://sqs.eu-west-1.localhost/1/dead --to http://sqs.eu-west-2.localhost/1/mail \
    --consumer mail --key other --keys-kept 9999d --yes";

/// Runs a command with only this profile and these variables, and checks that `aws` gets requests
/// with the profile's key.
async fn assert_reaches(
    aws: &MockServer,
    home: &Path,
    profile: &str,
    line: &str,
    variables: &[(&str, &str)],
) {
    fs::create_dir_all(home.join(".aws")).unwrap();
    let config = format!("[default]\nregion = eu-west-1\n{profile}\n");
    fs::write(home.join(".aws/config"), config).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_inboxctl"))
        .args(line.split(' '))
        .current_dir(home)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("HOME", home)
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("AWS_ENDPOINT_URL", aws.uri())
        .envs(variables.iter().copied())
        .output();
    let requests = aws.received_requests().await.unwrap();
    assert!(!requests.is_empty(), "{output:?}");
    for request in requests {
        let signature = request.headers["authorization"].to_str().unwrap();
        assert!(signature.contains("Credential=LAPTOP/"), "{signature}");
    }
}

async fn assert_waits_for_credentials(seconds: u32, line: &str, variables: &[(&str, &str)]) {
    let home = tempdir().unwrap();
    let keys = json!({ "Version": 1, "AccessKeyId": "LAPTOP", "SecretAccessKey": "test" });
    let script = format!("echo asked >>prompts; sleep {seconds}; echo '{keys}'");
    fs::write(home.path().join("vault"), script).unwrap();
    let profile = "credential_process = sh vault";
    assert_reaches(&sqs("1", "0").await, home.path(), profile, line, variables).await;
    assert_eq!(
        fs::read_to_string(home.path().join("prompts")).unwrap(),
        "asked\n"
    );
}

#[tokio::test]
async fn a_slow_credential_process_runs_once_for_all_clients() {
    assert_waits_for_credentials(2, REDRIVE, &[]).await;
}

#[tokio::test]
async fn the_databases_secret_is_requested_even_if_credentials_take_longer_than_a_login_may() {
    let secret = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:db-AbCdEf";
    assert_waits_for_credentials(5, "status", &[("LAMBDA_INBOX_DB_SECRET_ARN", secret)]).await;
}

#[tokio::test]
async fn the_session_of_aws_login_is_used() {
    let home = tempdir().unwrap();
    let cache = home.path().join(".aws/login/cache");
    let token = json!({
        "accessToken": {
            "accessKeyId": "LAPTOP", "secretAccessKey": "test", "sessionToken": "test",
            "accountId": "111122223333", "expiresAt": "2099-01-01T00:00:00Z",
        },
        "tokenType": "aws_sigv4", "refreshToken": "test", "idToken": "test", "clientId": "test", "dpopKey": "test",
    });
    // The file's name is the SHA-256 of the session's name.
    let file = "2094e358d9de96d0cf508bdce838bc3a7f65170b6d07045f58079deb85298af6.json";
    fs::create_dir_all(&cache).unwrap();
    fs::write(cache.join(file), token.to_string()).unwrap();
    let profile = "login_session = arn:aws:iam::111122223333:user/bo";
    assert_reaches(&sqs("1", "0").await, home.path(), profile, REDRIVE, &[]).await;
}

#[tokio::test]
async fn the_proxy_variables_work_as_in_the_aws_cli() {
    for (name, exceptions, is_proxied) in [
        ("HTTP_PROXY", "", true),
        ("http_proxy", "", true),
        ("HTTP_PROXY", "127.0.0.1", false),
        ("HTTP_PROXY", "localhost:4566, 127.0.0.1:4566", false),
        ("HTTP_PROXY", "*", false),
        ("HTTPS_PROXY", "", false),
        ("ALL_PROXY", "", false),
    ] {
        let endpoint = sqs("1", "0").await;
        let proxy = sqs("1", "0").await;
        let variables = [
            ("AWS_ENDPOINT_URL", &*endpoint.uri()),
            (name, &proxy.uri()),
            ("NO_PROXY", exceptions),
        ];
        let expected = if is_proxied { &proxy } else { &endpoint };
        assert_reaches(
            expected,
            tempdir().unwrap().path(),
            KEYS,
            REDRIVE,
            &variables,
        )
        .await;
    }
}
