//! Completes what a deployment declares with the settings of its mappings and functions in Lambda.

use super::declared::Declared;
use super::{Reader, Stack, Support};
use crate::aws::{list_mappings, request_error};
use crate::call::{Error, aws_config};
use crate::doctor::parts::function_name;
use crate::store_variables::StoreVariables;
use aws_sdk_lambda::Client;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use aws_sdk_lambda::operation::get_function_configuration::GetFunctionConfigurationOutput as Function;
use aws_sdk_lambda::types::EventSourceMappingConfiguration as Mapping;
use lambda_inbox_connect::aws::region as default_region;
use lambda_inbox_connect::setting::Setting;
use lambda_inbox_connect::table::{
    DYNAMODB_TABLE, PRUNE_CONSUMERS, REDIS_URL, RETENTION, RETENTION_PER_CONSUMER,
};
use std::time::Duration;

impl Stack {
    /// Reads a stack, given its name, its ARN, or the value from Terraform's `on_call` output.
    pub(crate) async fn read(name: &str) -> Result<Self, Error> {
        let mut declared = Declared::read(name).await?;
        let lambda = Client::new(&aws_config(declared.region.clone(), "LAMBDA"));
        for support in &mut declared.supports {
            read_prune_settings(&lambda, support).await?;
        }
        let mut readers = Vec::new();
        // A list that is filtered by a function's name omits the mappings of its aliases.
        for mapping in list_mappings(lambda.list_event_source_mappings()).await? {
            readers.extend(read_reader(&lambda, &declared, mapping).await?);
        }
        if readers.is_empty() && declared.supports.is_empty() {
            return Err(format!(
                "the stack {} has no function that uses lambda-inbox and has an event source \
                 mapping: pass the consumer's stack",
                declared.name
            )
            .into());
        }
        name_by_prune(&mut readers);
        Ok(Self {
            name: declared.name,
            account: declared.account,
            region: declared.region,
            readers,
            supports: declared.supports,
        })
    }
}

async fn read_prune_settings(lambda: &Client, support: &mut Support) -> Result<(), Error> {
    if let Some(prune) = &support.prune
        && let Some(prune) = read_function(lambda, prune).await?
    {
        let names = variable(&prune, PRUNE_CONSUMERS).unwrap_or_default();
        let names = names.split(',').map(|name| name.trim().to_owned());
        support.consumers = names.filter(|name| !name.is_empty()).collect();
        let is_same_for_all = variable(&prune, RETENTION_PER_CONSUMER).is_none();
        support.retention = variable(&prune, RETENTION).filter(|_| is_same_for_all);
    }
    Ok(())
}

/// Returns `None` if the mapping is another stack's, or its function does not use lambda-inbox.
async fn read_reader(
    lambda: &Client,
    declared: &Declared,
    mapping: Mapping,
) -> Result<Option<Reader>, Error> {
    let arn = mapping.function_arn().unwrap_or_default();
    let name = function_name(arn);
    let is_declared = declared
        .mappings
        .contains(mapping.uuid().unwrap_or_default())
        || (declared.functions.contains(name) && arn.starts_with(&declared.function_arn(name)));
    if !is_declared {
        return Ok(None);
    }
    let Some(function) = read_function(lambda, arn).await? else {
        return Ok(None);
    };
    let consumer = declared.consumer_names.get(name).cloned();
    if consumer.is_none() && !may_have_inbox(&function) {
        return Ok(None);
    }
    let store = read_store(&function, declared).await;
    let prune = declared.prune_functions.get(name);
    let prune = prune.map(|prune| declared.function_arn(prune));
    let support = match &declared.supports[..] {
        _ if !store.is_empty() => None,
        [only] => Some(only),
        several => several.iter().find(|support| support.prune == prune),
    };
    let log_group = function.logging_config().and_then(|logs| logs.log_group());
    Ok(Some(Reader {
        consumer,
        function: arn.to_owned(),
        timeout: Duration::from_secs(function.timeout.unwrap_or_default().try_into()?),
        log_group: log_group.map_or_else(|| format!("/aws/lambda/{name}"), str::to_owned),
        support: support.cloned(),
        store,
        mapping,
    }))
}

/// Returns the function's variables for an inbox on DynamoDB or Redis.
async fn read_store(function: &Function, declared: &Declared) -> StoreVariables {
    let mut store = StoreVariables::new();
    if let Some(mut table) = variable(function, DYNAMODB_TABLE) {
        if !table.starts_with("arn:") && default_region().await.as_ref() != Some(&declared.region) {
            table = declared.arn("dynamodb", &format!("table/{table}"));
        }
        store.insert(DYNAMODB_TABLE.name, table);
    }
    let entry = |setting: Setting| Some((setting.name, variable(function, setting)?));
    store.extend(entry(REDIS_URL));
    if !store.is_empty() {
        store.extend(entry(RETENTION));
    }
    store
}

/// Names each function that is the only consumer of a prune function with only one consumer name.
fn name_by_prune(readers: &mut [Reader]) {
    let all = readers.to_vec();
    for reader in readers
        .iter_mut()
        .filter(|reader| reader.consumer.is_none())
    {
        let mut sharing = all.iter().filter(|other| other.support == reader.support);
        if sharing.all(|other| other.function_name() == reader.function_name())
            && let Some(support) = &reader.support
            && let [name] = &support.consumers[..]
            && name != "*"
        {
            reader.consumer = Some(name.clone());
        }
    }
}

/// Returns `None` if the function has been deleted.
async fn read_function(lambda: &Client, arn: &str) -> Result<Option<Function>, Error> {
    let request = lambda.get_function_configuration().function_name(arn);
    match Box::pin(request.send()).await {
        Ok(function) => Ok(Some(function)),
        Err(error) if error.code() == Some("ResourceNotFoundException") => Ok(None),
        Err(error) => Err(request_error("lambda:GetFunctionConfiguration")(error)),
    }
}

/// Returns whether the function has a variable of lambda-inbox, or Lambda hides its variables.
fn may_have_inbox(function: &Function) -> bool {
    function.environment().is_some_and(|environment| {
        let mut variables = environment.variables().into_iter().flatten();
        environment.error().is_some()
            || variables.any(|(name, _)| name.starts_with("LAMBDA_INBOX_"))
    })
}

fn variable(function: &Function, setting: Setting) -> Option<String> {
    setting.tidy(function.environment()?.variables()?.get(setting.name)?)
}
