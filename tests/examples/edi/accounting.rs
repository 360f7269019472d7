//! With `ACCOUNTING_URL`, each invoice is also created once in the accounting API.

use super::hub::Hub;
use super::sample::message;
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_tests::{binary, killed_at};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use wiremock::matchers::method;
use wiremock::{Mock, MockServer, ResponseTemplate};

const SKIP_DELAY: &str =
    "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'";

/// The stand-in exits when its standard input closes.
struct Api {
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Api {
    async fn start() -> (Self, Hub) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/provider.py");
        let mut process = Command::new("python3")
            .args([script, "0"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap()).lines();
        let url = output.next().unwrap().unwrap();
        let hub = Hub::open_with(&[("ACCOUNTING_URL", &url)]).await;
        (Self { process, output }, hub)
    }

    fn stop_and_count_invoices(mut self) -> usize {
        self.process.wait().unwrap();
        self.output.count()
    }
}

fn interchange(supplier: &str, control: u32, amount: &str) -> String {
    let invoices = message(1, "R-1", amount) + &message(2, "R-2", "20.50");
    format!("UNB+UNOC:3+{supplier}:ZZ+SHOP:ZZ+260105:1030+{control}'{invoices}UNZ+2+{control}'")
}

async fn stored_ids(hub: &mut Hub) -> Vec<String> {
    let sql = "SELECT api_answer ->> 'id' FROM accounting_entry ORDER BY number";
    let rows: Vec<(String,)> = hub.world.rows(sql).await;
    rows.into_iter().map(|(id,)| id).collect()
}

#[tokio::test]
async fn a_kill_between_two_invoices_creates_each_once() {
    // Before `end_call`, the API has the first invoice, but only the check can find its answer.
    for (statement, unknown) in [("INSERT INTO accounting_entry", 0), ("end_call", 1)] {
        let (api, mut hub) = Api::start().await;
        let record = Record::new(interchange("MILL", 1, "119.00"));

        let hold = hub.world.proxy.hold_before(statement.as_bytes());
        let first = killed_at(&mut hub.function, &event([record.clone()]), hold.held()).await;
        assert_eq!(first, Invocation::Crashed);
        let calls = "lambda_inbox.inbox_call WHERE name <> ''";
        assert_eq!(hub.world.count(calls).await, 1);
        let without_result = "lambda_inbox.inbox_call WHERE result IS NULL";
        assert_eq!(hub.world.count(without_result).await, unknown);

        hub.world.execute(SKIP_DELAY).await;
        assert_eq!(hub.deliver([record]).await[0].outcome, "processed");
        assert_eq!(stored_ids(&mut hub).await, ["invoices-1", "invoices-2"]);
        assert_eq!(api.stop_and_count_invoices(), 2);
    }
}

#[tokio::test]
async fn two_suppliers_may_share_a_number_but_one_may_not_reuse_it_for_another_total() {
    let (api, mut hub) = Api::start().await;
    for supplier in ["MILL", "DAIRY"] {
        let verdict = hub.send(&interchange(supplier, 1, "119.00")).await;
        assert_eq!(verdict.outcome, "processed");
    }
    let reused = hub.send(&interchange("MILL", 2, "5.00")).await;
    assert!(reused.reason.contains("a different request"), "{reused:?}");

    let expected = [1, 2, 3, 4].map(|number| format!("invoices-{number}"));
    assert_eq!(stored_ids(&mut hub).await, expected);

    let rerouted = interchange("MILL", 3, "119").replace("MILL:ZZ", "MILL:ZZ:SALES");
    assert_eq!(hub.send(&rerouted).await.outcome, "processed");
    assert_eq!(api.stop_and_count_invoices(), 4);
}

/// Delivers an interchange while the API responds to a POST with `status`, and to a search with
/// `found`. Returns the methods of the API's requests.
async fn requests_for(hub: &mut Hub, api: &MockServer, status: u16, found: Value) -> Vec<String> {
    api.reset().await;
    let post = Mock::given(method("POST")).respond_with(ResponseTemplate::new(status));
    let results = ResponseTemplate::new(200).set_body_json(found);
    api.register(post).await;
    api.register(Mock::given(method("GET")).respond_with(results))
        .await;

    hub.world.execute(SKIP_DELAY).await;
    let verdict = hub.send(&interchange("MILL", 1, "119.00")).await;
    assert_eq!(verdict.outcome, "failed", "{verdict:?}");
    let requests = api.received_requests().await.unwrap();
    assert!(requests.iter().all(|sent| sent.url.path() == "/invoices"));
    let methods = requests.iter().map(|request| request.method.to_string());
    methods.collect()
}

#[tokio::test]
async fn an_invoice_is_sent_again_only_after_a_refusal_or_a_valid_search_without_it() {
    let api = MockServer::start().await;
    let pasted_url = format!("{}/ \n", api.uri());
    let mut hub = Hub::open_with(&[("ACCOUNTING_URL", &pasted_url)]).await;
    let deliveries: [(u16, Value, &[&str]); 6] = [
        (429, json!([]), &["POST"]),
        (500, json!([]), &["POST"]),
        (500, json!([{ "reference": null }]), &["GET"]),
        (500, json!([{ "reference": 7 }]), &["GET"]),
        (500, json!([{ "reference": "another" }]), &["GET", "POST"]),
        (500, json!([]), &["GET", "POST"]),
    ];
    for (status, found, expected) in deliveries {
        let requests = requests_for(&mut hub, &api, status, found.clone()).await;
        assert_eq!(requests, expected, "{status}, {found}");
    }
}

#[test]
fn an_unusable_url_is_refused_at_startup_without_being_quoted() {
    for url in [
        "127.0.0.1:9",
        "https://",
        "ftp://127.0.0.1:9",
        "http://shop:k-4711@127.0.0.1:9",
        "http://127.0.0.1:9/v1?key=k-4711",
        "http://127.0.0.1:9#top",
    ] {
        let mut function = Command::new(binary("edi-invoic"));
        function.env("DATABASE_URL", "postgres://hub@127.0.0.1:9/hub");
        let output = function.env("ACCOUNTING_URL", url).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(error.contains("ACCOUNTING_URL must"), "{url}: {error}");
        assert!(!error.contains("k-4711"), "{error}");
    }
}
