//! A stand-in for SES v2, which LocalStack lacks.

use http_body_util::BodyExt;
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use lambda_inbox::BoxError;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

pub(crate) enum Fault {
    Throttle,
    /// Sends the email, and then closes the connection.
    LoseResponse,
}

#[derive(Clone, Default)]
pub(crate) struct Ses {
    recipients: Arc<Mutex<Vec<Value>>>,
    next_fault: Arc<Mutex<Option<Fault>>>,
}

impl Ses {
    pub(crate) fn serve(&self, listener: TcpListener) {
        let ses = self.clone();
        let service = service_fn(move |request| ses.clone().send_email(request));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let server = http1::Builder::new();
                tokio::spawn(server.serve_connection(TokioIo::new(stream), service.clone()));
            }
        });
    }

    pub(crate) async fn fail_next(&self, fault: Fault) {
        *self.next_fault.lock().await = Some(fault);
    }

    /// Returns the recipient of each email since the last call.
    pub(crate) async fn take_recipients(&self) -> Vec<Value> {
        self.recipients.lock().await.split_off(0)
    }

    async fn send_email(self, request: Request<Incoming>) -> Result<Response<String>, BoxError> {
        let email: Value = serde_json::from_slice(&request.collect().await?.to_bytes())?;
        let fault = self.next_fault.lock().await.take();
        if let Some(Fault::Throttle) = fault {
            let error = json!({ "__type": "TooManyRequestsException" });
            return Ok(Response::builder().status(429).body(error.to_string())?);
        }
        let recipient = email["Destination"]["ToAddresses"][0].clone();
        self.recipients.lock().await.push(recipient);
        if let Some(Fault::LoseResponse) = fault {
            return Err("the response is lost".into());
        }
        Ok(Response::new(json!({ "MessageId": "email-1" }).to_string()))
    }
}
