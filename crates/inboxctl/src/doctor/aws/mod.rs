//! Asks AWS about deployed functions, their queues and alarms. It only reads.

mod alarms;
mod key_tables;
mod mappings;
mod queues;
mod streams;
mod topics;

use super::deployment::Deployment;
use super::key_table::KeyTable;
use super::parts::{Environment, Function, Mapping};
use super::setting::Setting;
use crate::call::{Error, region};
use aws_sdk_lambda::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_lambda::operation::get_function_configuration::GetFunctionConfigurationOutput;
use lambda_inbox_connect::table::DYNAMODB_TABLE;
use lambda_inbox_connect::{aws, chain};
use std::collections::BTreeMap;
use std::time::Duration;

/// One deployment for each region, because alarms see their own region only.
pub(crate) async fn read(functions: &[String]) -> Result<Vec<Deployment>, Error> {
    let mut regions: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for function in functions {
        regions
            .entry(region(function).await?)
            .or_default()
            .push(function);
    }
    let mut deployments = Vec::new();
    for (region, functions) in regions {
        let mut account = Account::new(region);
        // Boxed, because the SDK's futures are large.
        Box::pin(account.read(&functions)).await?;
        deployments.push(account.found);
    }
    Ok(deployments)
}

/// A table of keys by itself, and what could not be found out about it.
pub(super) async fn key_table(name: &str) -> Result<(KeyTable, Vec<String>), Error> {
    let mut account = Account::new(region(name).await?);
    let table = Box::pin(account.key_table(name)).await?;
    Ok((table, account.found.not_checked))
}

struct Account {
    region: String,
    lambda: aws_sdk_lambda::Client,
    cloudwatch: aws_sdk_cloudwatch::Client,
    found: Deployment,
}

impl Account {
    fn new(region: String) -> Self {
        let config = |service| aws::config(region.clone(), service);
        Self {
            lambda: aws_sdk_lambda::Client::new(&config("LAMBDA")),
            cloudwatch: aws_sdk_cloudwatch::Client::new(&config("CLOUDWATCH")),
            found: Deployment::default(),
            region,
        }
    }

    async fn read(&mut self, functions: &[&str]) -> Result<(), Error> {
        for name in functions {
            if name.contains(":sqs:") {
                // A program that polls it has no mapping.
                let queue = self.queue(name, false).await?;
                self.found.mappings.push(Mapping {
                    queue,
                    ..Mapping::default()
                });
                continue;
            }
            let mut function = self.function(name).await?;
            if let Setting::Is(table) = function.environment.get(DYNAMODB_TABLE.name) {
                function.key_table = Some(self.key_table(table).await?);
            }
            let streams = self.found.streams.len();
            let mappings = self.mappings(name, &function).await?;
            if mappings.is_empty() && self.found.streams.len() == streams && !function.is_prune() {
                let line = format!(
                    "{name}: no queue calls it. If one calls an alias of it, name {name}:ALIAS"
                );
                self.found.not_checked.push(line);
            }
            self.found.mappings.extend(mappings);
            self.found.functions.push(function);
        }
        self.alarms().await?;
        self.alarm_topics().await;
        Ok(())
    }

    async fn function(&mut self, name: &str) -> Result<Function, Error> {
        let answer = self
            .lambda
            .get_function_configuration()
            .function_name(name)
            .send()
            .await;
        if answer.as_ref().is_err_and(is_missing) {
            return Err(format!("there is no function {name} in {}", self.region).into());
        }
        let Some(answer) = self.allowed(answer, "lambda:GetFunctionConfiguration", name)? else {
            return Ok(Function {
                name: name.to_owned(),
                ..Function::default()
            });
        };
        let plain = answer
            .function_name
            .clone()
            .unwrap_or_else(|| name.to_owned());
        let reserved = self
            .lambda
            .get_function_concurrency()
            .function_name(&plain)
            .send()
            .await;
        let reserved = self.allowed(reserved, "lambda:GetFunctionConcurrency", name)?;
        let reserved = reserved.map(|answer| number(answer.reserved_concurrent_executions));
        Ok(Function {
            name: plain,
            timeout: answer
                .timeout
                .and_then(|it| it.try_into().ok())
                .map(Duration::from_secs),
            concurrency_reserved: reserved.unwrap_or_default(),
            environment: environment(answer),
            ..Function::default()
        })
    }

    /// `None` if the user may not ask this. Then the report says which right is missing.
    fn allowed<T, E>(
        &mut self,
        answer: Result<T, SdkError<E>>,
        action: &str,
        what: &str,
    ) -> Result<Option<T>, Error>
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        let error = match answer {
            Ok(answer) => return Ok(Some(answer)),
            Err(error) => error,
        };
        let code = error.code().unwrap_or_default();
        if code.contains("AccessDenied") || code.contains("Unauthorized") {
            let line = format!("settings of {what}: you may not read them; allow {action}");
            self.found.not_checked.push(line);
            return Ok(None);
        }
        Err(format!("{action} for {what} in {}: {}", self.region, chain(&error)).into())
    }
}

fn is_missing<E: ProvideErrorMetadata>(error: &SdkError<E>) -> bool {
    error.code() == Some("ResourceNotFoundException")
}

fn number(value: Option<i32>) -> Setting<u64> {
    let value = value.and_then(|value| value.try_into().ok());
    value.map_or(Setting::Unset, Setting::Is)
}

fn environment(answer: GetFunctionConfigurationOutput) -> Environment {
    let variables = answer
        .environment
        .and_then(|it| it.variables)
        .unwrap_or_default();
    Environment::new(
        variables
            .into_iter()
            .map(|(name, value)| (name, Some(value))),
    )
}
