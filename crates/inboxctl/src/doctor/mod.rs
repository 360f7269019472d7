//! The `doctor` command, which finds settings that lose, duplicate or delay messages.
//!
//! 1. `input/` reads templates, Terraform plans and deployed functions.
//! 2. `model/` describes what was read, in the same types for all three.
//! 3. `rules/` checks that model, and `servers/` checks the running Postgres or Redis server.
//! 4. `output/` prints the resulting [`Report`].

mod file;
pub(crate) mod finding;
mod input;
mod model;
mod output;
pub(crate) mod report;
pub(crate) mod rules;
mod servers;

pub(crate) use file::{entries, items};
pub(crate) use input::{Source, references};
pub(crate) use model::fix_target::FixTarget;
pub(crate) use model::parts;
pub(crate) use model::setting::Setting;
pub(crate) use output::print;

use crate::call::{Common, Error, has_database};
use crate::print::pluralize;
use crate::store_variables;
use clap::Args;
use input::{aws, paths};
use lambda_inbox_connect::table::{DYNAMODB_TABLE, REDIS_URL};
use lambda_inbox_functions::examine::{Examine, Facts};
use model::deployment::Deployment;
use output::pull_request;
use report::Report;
use servers::{connection, database, redis};
use std::collections::HashMap;
use std::path::PathBuf;
use std::process::ExitCode;

/// The exit code for a report with at least one warning or error.
pub(crate) const EXIT_FINDINGS: u8 = 1;

/// Find settings that lose messages
#[derive(Args, Clone, Debug, Default)]
#[command(after_help = crate::redis::insert_before_examples(HELP, crate::redis::DOCTOR_HELP))]
pub(crate) struct Doctor {
    /// Template files or names of deployed functions. To check a queue that has no Lambda consumer, pass its ARN
    #[arg(value_name = "FILE|FUNCTION")]
    pub(crate) functions: Vec<String>,
    /// A SAM or CloudFormation template, a cdk.out folder, or a Terraform plan in JSON. Use - for standard input
    #[arg(long, value_name = "FILE")]
    template: Vec<PathBuf>,
    /// Set a template parameter
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_parameter)]
    parameter: Vec<(String, String)>,
    /// Accept a known finding by its code, with a reason, so that it does not affect the exit code
    #[arg(long, value_name = "CODE=REASON", value_parser = parse_accept)]
    accept: Vec<(String, String)>,
    /// The report format. Use sarif or github to annotate a pull request on GitHub
    #[arg(long)]
    format: Option<Format>,
    /// Whether to ignore the databases in this shell's environment, which may be a sandbox.
    #[arg(skip)]
    ignores_environment: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Format {
    Text,
    Json,
    Sarif,
    Github,
}

const HELP: &str = "The doctor finds settings that lose, duplicate or delay messages, and explains how to fix them. It changes nothing.

With --stack, it checks the deployed consumers, their prune function and the database. If you pass a file, LAMBDA_INBOX_STACK is ignored.

It follows exports, imports and nested stacks across the given files. If a name contains an unknown value and only one resource could match, the doctor assumes that resource is meant. To supply the value, pass --parameter, which also accepts AWS::Region, AWS::AccountId and AWS::StackName. Pull request annotations need a file, so do not pipe a plan to standard input for them.

It recognises lambda-inbox by a function's LAMBDA_INBOX_ variables. Its estimate of database connections includes only SQS event source mappings.

It checks the table in each function's LAMBDA_INBOX_DYNAMODB_TABLE. If that variable is set in your shell and you pass no file, it also checks the deployed table.

It works for any function that reads a queue, stream or broker, even without lambda-inbox. Only a deployed function shows a mapping that cannot reach its source, readers in other stacks, or an alarm topic without subscribers. Only templates show that a stream's DynamoDB table is global or feeds Kinesis. For the Serverless Framework, pass .serverless/cloudformation-template-update-stack.json.

It cannot see broker settings, options in your code, the prune's schedule, misspelled variables in templates, destinations that are not in a template's variables, or the extra connection that `once` opens in Rust. It ignores metric math alarms, and Condition and Deny in policies. It refuses files that are nested more than 128 levels deep, YAML aliases that copy more than 8 MiB, and templates that expand to more than 32 MiB.

It checks a consumer's database privileges only for the roles in LAMBDA_INBOX_CONSUMER_ROLES. The default is lambda_inbox_consumer (SCHEMA_consumer in another schema), which is skipped if it has privileges only in other databases. To check row-level security, run the doctor as the prune's role, unless LAMBDA_INBOX_PRUNE_ROLE has set up that role. If the server's configuration sets the default isolation level, run it as a role that does not override that level, or it misses role-isolation-weaker.

A Terraform plan hides maxReceiveCount while the dead-letter queue is new, so check again after the apply. Set LAMBDA_INBOX_DYNAMODB_TABLE to the table's name, because an unknown id or arn hides all of the function's variables.

Notes do not affect the exit code. The codes of findings stay the same across releases. To accept one in a template, add `CODE: REASON` under Metadata.inboxctl.accept, in a resource or at the top level. For the AWS permissions, see `inboxctl verify --help`.

Examples:
  inboxctl doctor *.yaml --format github
  inboxctl doctor cdk.out --accept 'mapping-disabled=We enable it after the import'
  inboxctl doctor --stack payments
  inboxctl doctor payments payments-prune --function payments-operate
  DATABASE_URL=postgres://localhost/shop inboxctl doctor
  inboxctl doctor --template template.yaml --parameter SourceQueue=fifo

Exit codes: 0 no warnings or errors, 1 warnings or errors, 2 invalid arguments, 3 the doctor could not run, a request failed, there was nothing to check, or no template declares a given --parameter";

/// Parses a `KEY=VALUE` argument.
pub(crate) fn parse_parameter(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or("expected KEY=VALUE, such as FunctionTimeout=60")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Parses a `CODE=REASON` argument, and rejects it if the reason is blank.
pub(crate) fn parse_accept(text: &str) -> Result<(String, String), String> {
    let parts = parse_parameter(text)
        .ok()
        .filter(|(_, reason)| !reason.trim().is_empty());
    let code = text.split('=').next().unwrap_or_default();
    parts.ok_or_else(|| format!("add a reason: --accept '{code}=why this is acceptable'"))
}

impl Doctor {
    /// Creates a doctor for the given deployed functions and queues, and for the database.
    pub(crate) fn new(functions: Vec<String>) -> Self {
        Self {
            functions,
            ..Self::default()
        }
    }

    /// Creates a doctor for the given deployed functions. It ignores any database that is
    /// configured in the local environment.
    pub(crate) fn for_deployed(functions: Vec<String>, accept: Vec<(String, String)>) -> Self {
        Self {
            accept,
            ignores_environment: true,
            ..Self::new(functions)
        }
    }

    pub(crate) fn has_files(&self) -> bool {
        !self.template.is_empty() || self.functions.iter().any(|name| paths::is_path(name))
    }

    /// Runs all checks, prints the report and returns the exit code. If a request failed, returns
    /// its error after printing the report.
    pub(crate) async fn run(&self, common: &Common) -> Result<ExitCode, Error> {
        let mut doctor = self.clone();
        let files = doctor
            .functions
            .extract_if(.., |argument| paths::is_path(argument));
        doctor.template.extend(files.map(PathBuf::from));
        let (report, checked) = doctor.report(common).await?;
        match self.format.or(common.json.then_some(Format::Json)) {
            Some(Format::Json) => crate::print::json(&report)?,
            Some(Format::Sarif) => crate::print::json(&pull_request::sarif(&report))?,
            Some(Format::Github) => pull_request::print_workflow_commands(&report),
            Some(Format::Text) | None => print::report(&report, &checked),
        }
        if let Some(error) = report.failed_requests.first() {
            return Err(error.as_str().into());
        }
        Ok(match report.has_warnings_or_errors() {
            true => EXIT_FINDINGS.into(),
            false => ExitCode::SUCCESS,
        })
    }

    /// Runs all checks. Returns the report, and a short description of each thing that was checked.
    pub(crate) async fn report(&self, common: &Common) -> Result<(Report, Vec<String>), Error> {
        let parameters: HashMap<String, String> = self.parameter.iter().cloned().collect();
        let mut deployments = paths::read(&self.template, &parameters)?;
        let count_mappings = |deployments: &[Deployment]| {
            deployments.iter().flat_map(Deployment::readers).count() as u64
        };
        let live = aws::read(&self.functions).await?;
        let mappings_in_files = count_mappings(&deployments);
        let deployed_mappings = count_mappings(&live);
        deployments.extend(live);
        let mut report = rules::check(&deployments);
        let (facts, database_error) = match self.database_facts(common).await {
            Ok(facts) => (facts, None),
            Err(error) if deployments.is_empty() => return Err(error),
            Err(error) => (None, Some(lambda_inbox_connect::chain(&*error))),
        };
        let redis_url = store_variables::get(REDIS_URL).filter(|_| !self.ignores_environment);
        if let Some(url) = &redis_url {
            lambda_inbox_connect::check_environment()?;
            report.add(redis::check(url).await);
        }
        let table = store_variables::get(DYNAMODB_TABLE).filter(|_| self.uses_environment());
        if let Some(name) = &table {
            let (table, unchecked) = aws::read_key_table(name).await?;
            report.findings.extend(rules::dynamodb::check_table(&table));
            report.add_unchecked(&unchecked);
        }
        for deployment in &deployments {
            let findings = rules::redis::check_caches(deployment, redis_url.is_some());
            report.findings.extend(findings);
            let connections_max = facts.as_ref().and_then(connection::connections_max);
            report.add(rules::check_connections(deployment, connections_max));
            if let Some(facts) = &facts {
                let reaches_sqs = facts.way.reaches_sqs.filter(|_| common.function.is_some());
                report.add(rules::check_route_to_sqs(deployment, reaches_sqs));
            }
        }
        let mut functions = deployments
            .iter()
            .flat_map(|deployment| &deployment.functions);
        if let Some(facts) = &facts {
            report.add(database::check(common, facts).await);
        } else if let Some(error) = database_error {
            report.not_checked.push(format!("the database: {error}"));
            report.failed_requests.push(error);
        } else if !self.ignores_environment && functions.any(parts::Function::is_on_postgres) {
            let mut line = "the database: pass the lambda-inbox-operate function as --function, or run inboxctl doctor without arguments, with DATABASE_URL set".to_owned();
            if deployments
                .iter()
                .flat_map(Deployment::readers)
                .any(rules::may_use_undeclared_proxy)
            {
                line += "; that also shows whether the unknown LAMBDA_INBOX_DB_HOST is a proxy";
            }
            report.not_checked.push(line);
        }
        if mappings_in_files + deployed_mappings == 0 && report.failed_requests.is_empty() {
            let line = match deployments.is_empty() {
                true => "queues: pass the functions that read them, or a template",
                false => "queues: no function here reads one",
            };
            report.not_checked.push(line.to_owned());
        }
        for finding in &mut report.findings {
            finding.fix = common.with_function(&finding.fix);
        }
        report.finalize(&self.accept.iter().cloned().collect());
        let checked = [
            (mappings_in_files > 0)
                .then(|| pluralize(mappings_in_files, "mapping") + " in the files"),
            (deployed_mappings > 0).then(|| pluralize(deployed_mappings, "deployed event source")),
            facts.map(|_| "the database".to_owned()),
            table.map(|name| format!("the table {name}")),
            redis_url.map(|_| "the Redis server".to_owned()),
        ];
        Ok((report, checked.into_iter().flatten().collect()))
    }

    /// Returns whether to check the Postgres database and the DynamoDB table that are configured in
    /// the local environment.
    fn uses_environment(&self) -> bool {
        self.template.is_empty() && !self.ignores_environment
    }

    /// Examines the database, or returns `None` if there is none to examine. If the user passes a
    /// template, the database is examined only through `--function`. Fails if the doctor has
    /// nothing at all to check.
    async fn database_facts(&self, common: &Common) -> Result<Option<Facts>, Error> {
        if common.function.is_some() || (self.uses_environment() && has_database()) {
            return Ok(Some(common.call(&Examine::default()).await?));
        }
        let other_engine = store_variables::get(REDIS_URL).or(store_variables::get(DYNAMODB_TABLE));
        if self.template.is_empty() && self.functions.is_empty() && other_engine.is_none() {
            return Err(
                "pass a function or a template, or --stack, or set DATABASE_URL: see `inboxctl doctor --help`"
                    .into(),
            );
        }
        Ok(None)
    }
}
