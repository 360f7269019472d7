//! The operator who resolves unknown outcomes and accepts skipped calls with `inboxctl calls`.

use super::provider::{CHECK_AFTER, Call, Provider};
use super::skips;
use crate::world::{World, program};
use anyhow::{Result, ensure};
use serde::Deserialize;
use tokio::process::Command;

#[derive(Deserialize)]
struct Listing {
    calls: Vec<UnknownCall>,
}

#[derive(Deserialize)]
struct UnknownCall {
    name: String,
    id: String,
    attempt: String,
    running_until: Option<String>,
    reason: String,
}

/// Looks up each unknown call at the provider, and records the answer.
pub(super) async fn resolve_all(world: &World, provider: &Provider) -> Result<()> {
    // A call cannot be resolved until it is this old.
    tokio::time::sleep(CHECK_AFTER).await;
    for call in list(world).await? {
        if call.reason == "unknown" {
            resolve(
                world,
                provider,
                &(call.id.parse()?, call.name),
                &call.attempt,
            )
            .await?;
        }
    }
    Ok(())
}

/// Releases the messages whose handlers have changed their path, and leaves the others alone.
pub(super) async fn release_changed_paths(world: &World, provider: &Provider) -> Result<()> {
    let mut skipped = Vec::new();
    for listed in list(world).await? {
        match skips::call_of(&listed.id) {
            Some(call) if listed.reason == "unknown" => {
                resolve(world, provider, &call, &listed.attempt).await?;
            }
            Some(call) if listed.reason == "skipped" => {
                provider.note_acceptance(call);
                skipped.push(listed.attempt);
            }
            _ => {}
        }
    }
    if !skipped.is_empty() {
        let mut arguments = vec!["accept", "--yes"];
        arguments.extend(skipped.iter().map(String::as_str));
        // A retry may have reached a call since it was listed. The others are still accepted.
        if let Err(error) = inboxctl_calls(world, &arguments).await
            && !error.to_string().contains("blocks no message")
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Returns the calls that block a message, and are no longer running.
async fn list(world: &World) -> Result<Vec<UnknownCall>> {
    let json = inboxctl_calls(world, &["--json", "--limit", "10000"]).await?;
    let mut calls = serde_json::from_slice::<Listing>(&json)?.calls;
    calls.retain(|call| call.running_until.is_none());
    Ok(calls)
}

async fn resolve(world: &World, provider: &Provider, call: &Call, attempt: &str) -> Result<()> {
    let answer = provider.find_for_operator(call);
    // Only the charge returns a string.
    let option = if call.1 == "charge" {
        "--result"
    } else {
        "--result-json"
    };
    let arguments: &[&str] = match &answer {
        Some(answer) => &["done", attempt, option, answer, "--yes"],
        None => &["not-done", attempt, "--yes"],
    };
    // The command refuses an attempt whose handler has stored a late outcome in the meantime.
    if let Err(error) = inboxctl_calls(world, arguments).await
        && !error.to_string().contains("resolved or replaced")
    {
        return Err(error);
    }
    Ok(())
}

async fn inboxctl_calls(world: &World, arguments: &[&str]) -> Result<Vec<u8>> {
    let output = Command::new(program::path(program::INBOXCTL)?)
        .arg("calls")
        .args(arguments)
        .env_clear()
        .envs(program::variables(world))
        .kill_on_drop(true)
        .output()
        .await?;
    ensure!(
        output.status.success(),
        "inboxctl calls {} failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(output.stdout)
}
