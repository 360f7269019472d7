//! The operator who resolves unknown outcomes with `inboxctl calls`.

use super::provider::{CHECK_AFTER, Provider};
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
}

/// Looks up each unknown call at the provider, and records the answer.
pub(super) async fn resolve_all(world: &World, provider: &Provider) -> Result<()> {
    // A call cannot be resolved until it is this old.
    tokio::time::sleep(CHECK_AFTER).await;
    let json = inboxctl_calls(world, &["--json", "--limit", "10000"]).await?;
    let mut calls = serde_json::from_slice::<Listing>(&json)?.calls;
    calls.retain(|call| call.running_until.is_none());
    for UnknownCall {
        name, id, attempt, ..
    } in &calls
    {
        let answer = provider.find_for_operator(&(id.parse()?, name.clone()));
        // Only the charge returns a string.
        let option = if name == "charge" {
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
