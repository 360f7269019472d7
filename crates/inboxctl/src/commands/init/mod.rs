//! `inboxctl init`: generates a project. The Node and Python packages have this command too, and
//! all three must generate identical files.
//!
//! A template is for one language and one source, because a universal one would be unreadable. The
//! migrate and prune functions are two more handlers in the project's code, so they need no
//! separate build.

pub(crate) mod add;
mod origin;
mod render;
mod write;

use crate::call::{Common, Error};
use crate::print;
use clap::Args;
use origin::Origin;
use regex_lite::Regex;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const SOURCES: [&str; 7] = [
    "sqs", "fifo", "kinesis", "dynamodb", "kafka", "rabbitmq", "activemq",
];
const BROKERS: [&str; 3] = ["kafka", "rabbitmq", "activemq"];

/// Generate a project with a handler, a test and a deployment
#[derive(Debug, Args)]
#[command(
    after_help = "Existing files are never overwritten. Only the SAM template supports Kafka, RabbitMQ and ActiveMQ.

Examples:
  inboxctl init payments
  inboxctl init payments --tool terraform --source kinesis
  inboxctl init payments --store dynamodb"
)]
pub(crate) struct Init {
    /// The folder to create the project in
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// The consumer's name [default: the folder's name]
    #[arg(long)]
    name: Option<String>,
    /// The deployment tool
    #[arg(long, default_value = "sam", value_parser = ["sam", "cdk", "terraform"])]
    tool: String,
    /// The event source
    #[arg(long, default_value = "sqs", value_parser = SOURCES)]
    source: String,
    /// The database for the keys and the handler's writes
    #[arg(long, default_value = "postgres", value_parser = ["postgres", "dynamodb"])]
    store: String,
    /// The handler's language
    #[arg(long, default_value = "rust", value_parser = ["rust", "typescript", "python"])]
    language: String,
    /// Where the project gets lambda-inbox: a git URL, or the output folder of `make dist` [default: the location that inboxctl was installed from, or else INBOX_REPO]
    #[arg(long, value_name = "URL|FOLDER")]
    from: Option<String>,
}

impl Init {
    pub(crate) fn run(self, common: &Common) -> Result<ExitCode, Error> {
        let name = match &self.name {
            Some(name) => name.clone(),
            None => default_name(&self.folder)?,
        };
        if let Some(problem) = self.find_usage_error(&name)? {
            eprintln!("error: {problem}");
            return Ok(ExitCode::from(2));
        }

        let origin = Origin::find(self.from)?;
        let project = render::render(
            &name,
            &self.language,
            &self.tool,
            &self.source,
            &self.store,
            &origin,
            &self.folder,
        )?;
        let dist = Path::new(&origin.dist);
        let paths = write::write(&self.folder, &project, dist, "name a new folder")?;

        if common.json {
            let next = next_for_json(&project.next);
            print::json(&serde_json::json!({ "name": name, "files": paths, "next": next }))?;
        } else {
            let location = match self.folder.to_string_lossy().as_ref() {
                "." => String::new(),
                folder => format!("in {folder}, "),
            };
            println!("Wrote the consumer \"{name}\":\n  {}\n", paths.join("\n  "));
            print!(
                "Next, {location}install, test and deploy it:\n{}",
                project.next
            );
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Returns an error message if the options cannot be combined, or if the consumer name is
    /// invalid.
    fn find_usage_error(&self, name: &str) -> Result<Option<String>, Error> {
        if self.store == "dynamodb" && !["sqs", "fifo"].contains(&self.source.as_str()) {
            return Ok(Some(format!(
                "the inbox on DynamoDB reads only SQS, not --source {}: give --source sqs or fifo, \
                 or --store postgres",
                self.source
            )));
        }
        if BROKERS.contains(&self.source.as_str()) && self.tool != "sam" {
            let problem = format!(
                "only the SAM template supports {}: give --tool sam",
                self.source
            );
            return Ok(Some(problem));
        }
        // The name must be valid for AWS, npm and Cargo, and differ from the project's dependency.
        let is_valid = Regex::new("^[a-z][a-z0-9]*(-[a-z0-9]+)*$")?.is_match(name)
            && name.len() <= 40
            && name != "lambda-inbox";
        Ok((!is_valid).then(|| {
            format!(
                "\"{name}\" cannot be the consumer's name: give --name a value of up to 40 lower-case letters, digits and hyphens, \
                 such as payments. \
                 It must begin with a letter, and not be lambda-inbox"
            )
        }))
    }
}

/// Returns the lines of the next steps in the order that scripts rely on: the commands to install,
/// test and deploy come first, and the note on the stack test comes last.
fn next_for_json(text: &str) -> Vec<&str> {
    let mut parts = vec![text];
    if let Some((before, deployment)) = text.split_once("\nTo deploy to AWS:\n")
        && let Some((install_and_test, stack_test)) = before.split_once("\n\n")
    {
        parts = vec![install_and_test, deployment, "\n", stack_test];
    }
    let lines = parts.into_iter().flat_map(str::lines);
    let from_first_command = lines.skip_while(|line| !line.starts_with("  "));
    from_first_command.map(str::trim).collect()
}

/// Derives the default consumer name from a folder's name. For example, `My Shop` becomes
/// `my-shop`.
fn default_name(folder: &Path) -> Result<String, Error> {
    let folder = std::path::absolute(folder)?;
    let folder_name = folder.file_name().unwrap_or_default().to_string_lossy();
    let words = folder_name.split(|char: char| !char.is_ascii_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    Ok(words.join("-").to_lowercase())
}
