//! Calls CloudFormation with hand-built signed requests, which avoids compiling its SDK for three
//! read-only actions.
//!
//! Source: AWS CloudFormation API Reference, "DescribeStacks", "ListStackResources" and
//! "GetTemplate".

use crate::aws::{ATTEMPT_TIMEOUT, ATTEMPTS_MAX, INITIAL_BACKOFF, connector, credentials};
use crate::call::Error;
use aws_sdk_lambda::primitives::ByteStream;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use aws_smithy_http_client::Connector;
use aws_smithy_runtime_api::client::http::HttpConnector;
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use aws_smithy_xml::decode::{Document, ScopedDecoder, XmlDecodeError, try_data};
use lambda_inbox_connect::aws::{domain, endpoint_from_env};
use lambda_inbox_connect::chain;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::collections::HashMap;
use std::time::SystemTime;
use tokio::time::{sleep, timeout};

const CONTENT_TYPE: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");

/// The XML elements whose text we read.
const FIELDS: [&str; 12] = [
    "Code",
    "LogicalResourceId",
    "Message",
    "NextToken",
    "OutputKey",
    "OutputValue",
    "ParameterKey",
    "ParameterValue",
    "PhysicalResourceId",
    "ResourceType",
    "StackId",
    "TemplateBody",
];

/// One stack, without its nested stacks.
pub(super) struct Description {
    pub(super) arn: String,
    pub(super) parameters: HashMap<String, String>,
    pub(super) outputs: HashMap<String, String>,
    resources: Vec<Resource>,
}

pub(super) struct Resource {
    kind: String,
    pub(super) logical_id: String,
    pub(super) physical_id: String,
}

impl Description {
    pub(super) fn resources_of(&self, kind: &str) -> Vec<&Resource> {
        let all = self.resources.iter();
        all.filter(|resource| resource.kind == kind).collect()
    }
}

pub(super) struct Client {
    region: String,
    url: String,
    connector: Connector,
}

impl Client {
    pub(super) fn new(region: String) -> Result<Self, Error> {
        // The region becomes part of a host name.
        if region.contains(|char: char| !char.is_ascii_alphanumeric() && char != '-') {
            return Err(format!("{region:?} is not an AWS region").into());
        }
        let default_url = format!("https://cloudformation.{region}.{}/", domain(&region));
        Ok(Self {
            url: endpoint_from_env("CLOUDFORMATION").unwrap_or(default_url),
            connector: connector(None, None),
            region,
        })
    }

    pub(super) async fn describe(&self, name: &str) -> Result<Description, Error> {
        let stack = self.call("DescribeStacks", name, None).await?;
        let mut resources = Vec::new();
        let mut token = None;
        loop {
            let page = self.call("ListStackResources", name, token).await?;
            // A resource has no physical ID until CloudFormation has created it.
            resources.extend(page.0.iter().filter_map(|record| {
                Some(Resource {
                    kind: record.get("ResourceType")?.clone(),
                    logical_id: record.get("LogicalResourceId")?.clone(),
                    physical_id: record.get("PhysicalResourceId")?.clone(),
                })
            }));
            token = page.text("NextToken").map(str::to_owned);
            if token.is_none() {
                break;
            }
        }
        Ok(Description {
            arn: stack.text("StackId").unwrap_or_default().to_owned(),
            parameters: stack.pairs("ParameterKey", "ParameterValue"),
            outputs: stack.pairs("OutputKey", "OutputValue"),
            resources,
        })
    }

    /// Returns the stack's template, or `null` if it is not in JSON.
    pub(super) async fn json_template(&self, name: &str) -> Result<Value, Error> {
        let response = self.call("GetTemplate", name, None).await?;
        let body = response.text("TemplateBody").unwrap_or_default();
        Ok(serde_json::from_str(body).unwrap_or_default())
    }

    /// Sends a request, and retries it if it is throttled or CloudFormation has an internal error.
    async fn call(
        &self,
        action: &str,
        stack: &str,
        token: Option<String>,
    ) -> Result<Response, Error> {
        let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let mut body = format!(
            "Action={action}&Version=2010-05-15&StackName={}",
            encode(stack)
        );
        body.extend(token.map(|token| format!("&NextToken={}", encode(&token))));
        let region = &self.region;
        let failure = |reason: &str| -> Error {
            format!("cloudformation:{action} failed for {stack} in {region}: {reason}").into()
        };
        let mut backoff = (0..ATTEMPTS_MAX - 1).map(|retry| INITIAL_BACKOFF * 2_u32.pow(retry));
        loop {
            let sent = timeout(ATTEMPT_TIMEOUT, self.send(self.sign(&body).await?)).await;
            let sent = sent.map_err(|_| failure("AWS did not respond in time"))?;
            let (status, xml) = sent.map_err(|error| failure(&chain(&*error)))?;
            let response = Response::parse(&xml);
            if status == 200 {
                return response.map_err(|error| failure(&chain(&error)));
            }
            let response = response.unwrap_or_default();
            let code = response.text("Code").unwrap_or_default();
            let message = response.text("Message").unwrap_or_default();
            if (code == "Throttling" || status >= 500)
                && let Some(delay) = backoff.next()
            {
                sleep(delay).await;
            } else if message.ends_with("does not exist") {
                let fix = "check its name, AWS_REGION and AWS_PROFILE";
                return Err(format!("there is no stack {stack} in {region}: {fix}").into());
            } else {
                return Err(failure(&format!("{status} {code} {message}")));
            }
        }
    }

    async fn sign(&self, body: &str) -> Result<HttpRequest, Error> {
        let identity = credentials().await?.into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(&self.region)
            .name("cloudformation")
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;
        let content = SignableBody::Bytes(body.as_bytes());
        let signable =
            SignableRequest::new("POST", &self.url, [CONTENT_TYPE].into_iter(), content)?;
        let (instructions, _signature) = sign(signable, &parameters.into())?.into_parts();
        let mut request = HttpRequest::new(body.into());
        request.set_method("POST")?;
        request.set_uri(self.url.as_str())?;
        for (name, value) in instructions.headers().chain([CONTENT_TYPE]) {
            let headers = request.headers_mut();
            headers.try_insert(name.to_owned(), value.to_owned())?;
        }
        Ok(request)
    }

    /// Returns the response's status and body.
    async fn send(&self, request: HttpRequest) -> Result<(u16, Vec<u8>), Error> {
        let response = self.connector.call(request).await?;
        let status = response.status().as_u16();
        let body = ByteStream::new(response.into_body()).collect().await?;
        Ok((status, body.to_vec()))
    }
}

/// An XML document, as a list with one record for each element. A record has the texts of the
/// element's children, if they are among the [`FIELDS`] and are not empty.
#[derive(Default)]
struct Response(Vec<HashMap<&'static str, String>>);

impl Response {
    fn parse(xml: &[u8]) -> Result<Self, XmlDecodeError> {
        let mut response = Self::default();
        response.add(&mut Document::try_from(xml)?.root_element()?)?;
        Ok(response)
    }

    fn add(&mut self, element: &mut ScopedDecoder<'_, '_>) -> Result<(), XmlDecodeError> {
        let mut record = HashMap::new();
        while let Some(mut child) = element.next_tag() {
            match FIELDS.iter().find(|name| child.start_el().matches(name)) {
                Some(name) => _ = record.insert(*name, try_data(&mut child)?.into_owned()),
                None => self.add(&mut child)?,
            }
        }
        record.retain(|_, text| !text.is_empty());
        self.0.push(record);
        Ok(())
    }

    fn text(&self, field: &str) -> Option<&str> {
        let mut records = self.0.iter();
        records.find_map(|record| record.get(field).map(String::as_str))
    }

    fn pairs(&self, key: &str, value: &str) -> HashMap<String, String> {
        let records = self.0.iter();
        records
            .filter_map(|record| Some((record.get(key)?.clone(), record.get(value)?.clone())))
            .collect()
    }
}
