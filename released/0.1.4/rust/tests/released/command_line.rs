//! What was new in `inboxctl`, apart from `verify`.

use crate::json::assert_has;
use crate::shop::{Shop, booking, deliver, printed, record};
use serde_json::json;

#[tokio::test]
async fn a_database_url_may_have_quotes_a_driver_and_prismas_parameters() {
    let shop = Shop::open().await;
    deliver(&booking(shop.inbox()), [record("m-1", "tea")]).await;
    let url = shop.database.url();
    let (_, address) = url.split_once("://").unwrap();
    let separator = if address.contains('?') { '&' } else { '?' };
    for pasted in [
        format!("\"{url}\""),
        format!("postgresql+psycopg://{address}"),
        format!("{url}{separator}schema=public&connection_limit=1"),
    ] {
        let mut explain = shop.command("inboxctl", "explain m-1 --json");
        assert_has(
            &printed(explain.env("DATABASE_URL", pasted), 0).await,
            json!({"keys": [{"consumer": "shop", "message_id": "m-1"}]}),
        );
    }
}
