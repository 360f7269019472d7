//! Completes what a deployment declares with the settings of its mappings and functions in Lambda.

use super::declared::Declared;
use super::{ConsumerMapping, InboxFunctions, Stack};
use crate::aws::{list_mappings, request_error};
use crate::call::{Error, aws_config};
use crate::doctor::parts::function_name;
use crate::store_variables::StoreVariables;
use aws_sdk_lambda::Client;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use aws_sdk_lambda::operation::get_function_configuration::GetFunctionConfigurationOutput as Function;
use aws_sdk_lambda::types::EventSourceMappingConfiguration as Configuration;
use lambda_inbox_connect::setting::Setting;
use lambda_inbox_connect::table::{
    DATABASE_URL, DB_HOST, DB_NAME, DB_PORT, DB_SECRET_ARN, DYNAMODB_TABLE, PRUNE_CONSUMERS,
    REDIS_URL, RETENTION, RETENTION_PER_CONSUMER, SCHEMA,
};
use std::time::Duration;

/// The variables that tell one inbox on Postgres from another.
const DATABASE_SETTINGS: [Setting; 6] = [
    DATABASE_URL,
    DB_SECRET_ARN,
    DB_HOST,
    DB_PORT,
    DB_NAME,
    SCHEMA,
];

impl Stack {
    /// Reads a stack, given its name, its ARN, or the value from Terraform's `on_call` output.
    pub(crate) async fn read(name: &str) -> Result<Self, Error> {
        let mut declared = Declared::read(name).await?;
        let lambda = Client::new(&aws_config(declared.region.clone(), "LAMBDA"));
        for functions in &mut declared.inbox_functions {
            read_prune_settings(&lambda, functions).await?;
        }
        let mut mappings = Vec::new();
        // A list that is filtered by a function's name omits the mappings of its aliases.
        for configuration in list_mappings(lambda.list_event_source_mappings()).await? {
            mappings.extend(read_mapping(&lambda, &declared, configuration).await?);
        }
        if mappings.is_empty() && declared.inbox_functions.is_empty() {
            return Err(format!(
                "the stack {} has no function that uses lambda-inbox and has an event source \
                 mapping: pass the consumer's stack",
                declared.name
            )
            .into());
        }
        share_inbox_functions(&mut mappings);
        infer_names_from_prune(&mut mappings);
        Ok(Self {
            name: declared.name,
            account: declared.account,
            region: declared.region,
            mappings,
            inbox_functions: declared.inbox_functions,
            chosen_consumer: None,
        })
    }
}

async fn read_prune_settings(lambda: &Client, functions: &mut InboxFunctions) -> Result<(), Error> {
    if let Some(prune) = &functions.prune
        && let Some(prune) = read_function(lambda, prune).await?
    {
        let names = variable(&prune, PRUNE_CONSUMERS).unwrap_or_default();
        let names = names.split(',').map(|name| name.trim().to_owned());
        functions.consumers = names.filter(|name| !name.is_empty()).collect();
        functions.database = DATABASE_SETTINGS
            .map(|setting| variable(&prune, setting))
            .into();
        let is_same_for_all = variable(&prune, RETENTION_PER_CONSUMER).is_none();
        functions.retention = variable(&prune, RETENTION).filter(|_| is_same_for_all);
    }
    Ok(())
}

/// Returns `None` if the mapping is another stack's, or its function does not use lambda-inbox.
async fn read_mapping(
    lambda: &Client,
    declared: &Declared,
    configuration: Configuration,
) -> Result<Option<ConsumerMapping>, Error> {
    let arn = configuration.function_arn().unwrap_or_default();
    let name = function_name(arn);
    let uuid = configuration.uuid().unwrap_or_default();
    let is_declared = declared.mappings.contains(uuid)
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
    let store = read_store(&function);
    let prune = declared.prune_by_function.get(name);
    let prune = prune.or(declared.prune_by_mapping.get(uuid));
    let functions = inbox_functions_of(declared, prune).filter(|_| store.is_empty());
    let log_group = function.logging_config().and_then(|logs| logs.log_group());
    Ok(Some(ConsumerMapping {
        consumer,
        function: arn.to_owned(),
        timeout: Duration::from_secs(function.timeout.unwrap_or_default().try_into()?),
        log_group: log_group.map_or_else(|| format!("/aws/lambda/{name}"), str::to_owned),
        inbox_functions: functions.cloned(),
        store,
        configuration,
    }))
}

/// Returns the inbox functions that include this prune function, or that are interchangeable with it.
fn inbox_functions_of<'a>(
    declared: &'a Declared,
    prune: Option<&String>,
) -> Option<&'a InboxFunctions> {
    let prune = prune.map(|prune| declared.function_arn(prune));
    let mut candidates = Vec::from_iter(&declared.inbox_functions);
    let mut all = declared.inbox_functions.iter();
    if let Some(own) = all.find(|functions| prune.is_some() && functions.prune == prune) {
        candidates.retain(|functions| *functions == own || functions.can_replace(own));
    }
    InboxFunctions::one_of(&candidates)
}

/// Returns the function's variables for an inbox on DynamoDB or Redis.
fn read_store(function: &Function) -> StoreVariables {
    let entry = |setting: Setting| Some((setting.name, variable(function, setting)?));
    let mut store =
        StoreVariables::from_iter([DYNAMODB_TABLE, REDIS_URL].into_iter().filter_map(entry));
    if !store.is_empty() {
        store.extend(entry(RETENTION));
    }
    store
}

/// Gives a mapping that no CDK construct has created the inbox of its function's other mappings.
fn share_inbox_functions(mappings: &mut [ConsumerMapping]) {
    let all = mappings.to_vec();
    for mapping in mappings
        .iter_mut()
        .filter(|mapping| mapping.inbox_functions.is_none())
    {
        let siblings = all
            .iter()
            .filter(|other| other.function_name() == mapping.function_name());
        let known = Vec::from_iter(siblings.flat_map(|other| &other.inbox_functions));
        mapping.inbox_functions = InboxFunctions::one_of(&known).cloned();
    }
}

/// Names each function that is the only consumer of a prune function with only one consumer name.
fn infer_names_from_prune(mappings: &mut [ConsumerMapping]) {
    let all = mappings.to_vec();
    for mapping in mappings
        .iter_mut()
        .filter(|mapping| mapping.consumer.is_none())
    {
        let mut sharing = all
            .iter()
            .filter(|other| other.inbox_functions == mapping.inbox_functions);
        if sharing.all(|other| other.function_name() == mapping.function_name())
            && let Some(functions) = &mapping.inbox_functions
            && let [name] = &functions.consumers[..]
            && name != "*"
        {
            mapping.consumer = Some(name.clone());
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
