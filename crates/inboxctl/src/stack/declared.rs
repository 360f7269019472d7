//! Finds out what a deployment declares, from CloudFormation or from Terraform's `on_call` output.
//!
//! Few stacks have an output for every name, so the resources come first. Functions are recognised
//! as lambda-inbox's only next to its `Tables` resource, because an application may have a
//! `MigrateFunction` of its own.

use super::InboxFunctions;
use super::cloudformation::{Client, Description};
use crate::call::{Error, STACK_VARIABLE, region};
use crate::doctor::{items, parts::function_name};
use lambda_inbox_connect::Arn;
use serde::Deserialize;
use std::collections::{HashMap, HashSet};

const FUNCTION: &str = "AWS::Lambda::Function";
const MAPPING: &str = "AWS::Lambda::EventSourceMapping";
const TABLES: &str = "Custom::LambdaInboxTables";

/// What a deployment declares. Functions are given by their plain names.
#[derive(Default)]
pub(super) struct Declared {
    pub(super) name: String,
    pub(super) partition: String,
    pub(super) region: String,
    pub(super) account: String,
    pub(super) functions: HashSet<String>,
    /// The UUIDs of the event source mappings, whose functions may be in another stack.
    pub(super) mappings: HashSet<String>,
    pub(super) inbox_functions: Vec<InboxFunctions>,
    /// The consumer name of each function for which the deployment states it.
    pub(super) consumer_names: HashMap<String, String>,
    /// The prune function of each consumer function for which the deployment states it.
    pub(super) prune_by_function: HashMap<String, String>,
    /// The prune function that was declared together with a mapping, by the mapping's UUID.
    pub(super) prune_by_mapping: HashMap<String, String>,
}

/// The JSON that Terraform's `on_call` output has in place of a stack's name.
#[derive(Deserialize)]
struct OnCall {
    consumer: String,
    function_arn: String,
    migrate: Option<String>,
    prune: Option<String>,
    operate: Option<String>,
}

impl Declared {
    pub(super) async fn read(stack: &str) -> Result<Self, Error> {
        match stack.starts_with('{') {
            true => Self::from_terraform(stack),
            false => Self::from_cloudformation(stack).await,
        }
    }

    pub(super) fn function_arn(&self, function: &str) -> String {
        let (partition, region, account) = (&self.partition, &self.region, &self.account);
        let name = function_name(function);
        format!("arn:{partition}:lambda:{region}:{account}:function:{name}")
    }

    /// Creates an empty deployment in the account and the region of `arn`.
    fn new(name: &str, arn: &str) -> Result<Self, Error> {
        let arn = Arn::parse(arn).ok_or_else(|| format!("{name} has the invalid ARN {arn:?}"))?;
        Ok(Self {
            name: name.to_owned(),
            partition: arn.partition.to_owned(),
            region: arn.region.to_owned(),
            account: arn.account.to_owned(),
            ..Self::default()
        })
    }

    fn from_terraform(json: &str) -> Result<Self, Error> {
        let output: OnCall = serde_json::from_str(json).map_err(|error| {
            format!("{STACK_VARIABLE} is neither a stack's name nor the value from Terraform's on_call output: {error}")
        })?;
        let function = function_name(&output.function_arn).to_owned();
        let mut declared = Self::new(&function, &output.function_arn)?;
        declared.add_inbox_functions([output.migrate, output.prune, output.operate]);
        declared.functions.insert(function.clone());
        declared.consumer_names.insert(function, output.consumer);
        Ok(declared)
    }

    async fn from_cloudformation(name: &str) -> Result<Self, Error> {
        let client = Client::new(region(name).await?)?;
        let root = client.describe(name).await?;
        let mut declared = Self::new(name, &root.arn)?;
        let outputs = ["Migrate", "Prune", "Operate"]
            .map(|role| root.outputs.get(&format!("{role}FunctionName")).cloned());
        let mut stacks = vec![root];
        while let Some(stack) = stacks.pop() {
            for nested in stack.resources_of("AWS::CloudFormation::Stack") {
                stacks.push(client.describe(&nested.physical_id).await?);
            }
            declared.add_stack(&stack);
            declared.pair_mappings(&stack, &client).await?;
        }
        // A hand-written template may migrate the tables in another way.
        if declared.inbox_functions.is_empty() {
            declared.add_inbox_functions(outputs);
        }
        Ok(declared)
    }

    fn add_stack(&mut self, stack: &Description) {
        let physical_ids = |kind| {
            let resources = stack.resources_of(kind).into_iter();
            resources.map(|resource| resource.physical_id.clone())
        };
        self.functions.extend(physical_ids(FUNCTION));
        self.mappings.extend(physical_ids(MAPPING));
        for tables in stack.resources_of(TABLES) {
            let roles = ["Migrate", "Prune", "Operate"];
            self.add_inbox_functions(roles.map(|role| sibling(stack, &tables.logical_id, role)));
        }
        // A generated project has these outputs, and its `alarms.yaml` has these parameters.
        for (values, function, prune) in [
            (&stack.outputs, "ConsumerFunctionName", "PruneFunctionName"),
            (&stack.parameters, "Consumer", "Prune"),
        ] {
            if let Some(function) = values.get(function) {
                let entry = |key| Some((function_name(function).into(), values.get(key)?.clone()));
                self.consumer_names.extend(entry("ConsumerName"));
                self.prune_by_function.extend(entry(prune));
            }
        }
    }

    /// Pairs a stack's mappings with its prune functions. If a CDK stack has several constructs,
    /// only the template shows the pairs, because each mapping depends on its construct's `Tables`.
    async fn pair_mappings(&mut self, stack: &Description, client: &Client) -> Result<(), Error> {
        let all_tables = stack.resources_of(TABLES);
        let template = match all_tables.len() {
            0 | 1 => None,
            _ => Some(client.json_template(&stack.arn).await?),
        };
        for mapping in stack.resources_of(MAPPING) {
            let depends_on = |tables: &str| {
                template.as_ref().is_none_or(|template| {
                    let resource = &template["Resources"][&mapping.logical_id];
                    items(&resource["DependsOn"]).any(|id| id == tables)
                })
            };
            let mut tables = all_tables.iter().map(|tables| tables.logical_id.as_str());
            // If the mapping depends on several constructs, we can't tell which is its own.
            let own = tables.find(|tables| depends_on(tables));
            let own = own.filter(|_| !tables.any(depends_on));
            if let Some(prune) = own.and_then(|tables| sibling(stack, tables, "Prune")) {
                self.prune_by_mapping
                    .insert(mapping.physical_id.clone(), prune);
            }
        }
        Ok(())
    }

    fn add_inbox_functions(&mut self, functions: [Option<String>; 3]) {
        if functions.iter().all(Option::is_none) {
            return;
        }
        let [migrate, prune, operate] = functions.map(|name| Some(self.function_arn(&name?)));
        self.inbox_functions.push(InboxFunctions {
            migrate,
            prune,
            operate,
            ..InboxFunctions::default()
        });
    }
}

/// Returns the function with this role that belongs to a `Tables` resource. For example, `Tables`
/// has `Prune` or `PruneFunction`, and CDK's `InboxTables0A1B2C3D` has `InboxPrune4E5F6A7B`.
fn sibling(stack: &Description, tables: &str, role: &str) -> Option<String> {
    let (construct, _) = tables.rsplit_once("Tables")?;
    let is_hash = |text: &str| text.len() == 8 && text.chars().all(|char| char.is_ascii_hexdigit());
    let mut functions = stack.resources_of(FUNCTION).into_iter();
    let found = functions.find(|function| {
        let suffix = function
            .logical_id
            .strip_prefix(&format!("{construct}{role}"));
        suffix.is_some_and(|suffix| matches!(suffix, "" | "Function") || is_hash(suffix))
    });
    Some(found?.physical_id.clone())
}
