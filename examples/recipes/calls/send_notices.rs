//! Sends a notice to each of its recipients once.

pub mod provider;

use futures_util::future::join_all;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::{BoxError, Inbox, Message, handler_fn, once, sqlx};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tokio::sync::Semaphore;

#[derive(Deserialize)]
struct Notice {
    id: String,
    text: String,
    user_ids: BTreeSet<String>,
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let provider = provider::Provider::from_env()?;
    let handler = handler_fn(async move |message: &Message<Notice>, tx| {
        let notice = &message.body;
        let limit = Semaphore::new(4);
        let calls = notice.user_ids.iter().map(async |user_id| {
            let reference = format!("{}/{user_id}", notice.id);
            let request = json!({ "reference": reference, "to": user_id, "text": notice.text });
            let _permit = limit.acquire().await;
            let call = async {
                provider.post::<Value>("/notices", &request, &[]).await?;
                Ok(String::new())
            };
            once(tx, "notice", &request, call)
                .id(reference)
                .independent()
                .await
        });
        for result in join_all(calls).await {
            result?;
        }
        sqlx::query("INSERT INTO sent_notice VALUES ($1)")
            .bind(&notice.id)
            .execute(tx)
            .await?;
        Ok(())
    });
    let inbox = Inbox::builder_from_env("notices")?.key(JsonPointer::new("/id"));
    lambda_inbox::run(inbox.build()?.handler(handler)).await
}
