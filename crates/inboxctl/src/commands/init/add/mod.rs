//! `inboxctl add`: adds the inbox to an existing SAM project.
//!
//! It reads the template with the doctor's parser, and prints the lines that the template lacks, so
//! it can be run again. It never edits the template, because that would lose comments and anchors.
//! The Node and Python packages write the same files, but read no template.

mod advice;
mod alarms;
mod consumer;
mod destinations;
mod expression;
mod function;
mod inbox;
mod permissions;
mod plan;
mod queues;
mod sharing;

use super::origin::Origin;
use super::render::{self, Project, StringMap};
use super::write;
use crate::call::{Common, Error};
use crate::doctor::parse_parameter;
use crate::print::{self, shell_quote_if_needed};
use clap::Args;
use consumer::Consumer;
use inbox::Inbox;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

const TEMPLATES: [&str; 4] = ["sam/inbox.yaml", "sam/alarms.yaml", "sam/operate/", "add/"];
/// The templates that SAM finds without `--template`, in its order.
const USUAL_TEMPLATES: [&str; 3] = ["template.yaml", "template.yml", "template.json"];
/// Below this timeout, the time that the inbox reserves is a noticeable part of it.
const SHORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Add the migration, the prune and the alarms to an existing SAM project
#[derive(Debug, Args)]
#[command(
    after_help = "This command writes the folder `inbox` next to your template, and prints the lines that the template lacks. Run it once for each consumer, and merge the lines before the next run. Existing files are never overwritten.

Examples:
  inboxctl add orders
  inboxctl add orders --function OrdersFunction --publish-to ReceiptsQueue"
)]
pub(crate) struct Add {
    /// The name that your handler passes to its inbox
    #[arg(value_name = "CONSUMER", value_parser = |name: &str| lambda_inbox::Consumer::new(name))]
    name: lambda_inbox::Consumer,
    /// Your SAM template [default: template.yaml, .yml or .json]
    #[arg(long, value_name = "FILE")]
    template: Option<PathBuf>,
    /// Set a template parameter
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_parameter)]
    parameter: Vec<(String, String)>,
    /// A queue or topic that the handler publishes to; can be repeated [default: those that it refers to]
    #[arg(long, value_name = "ID|ARN")]
    publish_to: Vec<String>,
    /// Treat a queue as FIFO if the template doesn't show its type
    #[arg(long)]
    fifo: bool,
    /// The language of the migrate and prune functions [default: the consumer's]
    #[arg(long, value_parser = ["rust", "typescript", "python"])]
    language: Option<String>,
    /// Where the functions get lambda-inbox, as for init
    #[arg(long, value_name = "URL|FOLDER")]
    from: Option<String>,
}

impl Add {
    pub(crate) fn run(self, common: &Common) -> Result<ExitCode, Error> {
        let path = self.template_path()?;
        let parameters = self.parameter.iter().cloned().collect();
        let (mut plan, consumer) = Consumer::find(path, &parameters, common.function.as_deref())?;
        let inbox = Inbox::find(&plan, &consumer);
        let folder = path.with_file_name(&inbox.location);
        let has_files = folder.is_file();
        let folder = folder.parent().unwrap_or(&folder);
        let language = match &self.language {
            Some(language) => language,
            None => consumer.language(&mut plan),
        };

        let name = self.name.to_string();
        sharing::check(&mut plan, &consumer, &inbox, &name)?;
        let destinations = destinations::find(&plan.root, &consumer, &self.publish_to)?;
        function::extend(&mut plan, &consumer, &inbox, &destinations);
        let queues = queues::extend(&mut plan, &consumer, self.fifo)?;
        inbox.add_consumer(&mut plan, &consumer, &name, language);
        inbox.add_destinations(&mut plan, &destinations);
        inbox.raise_retentions(&mut plan);
        let relay = destinations::relay(&destinations, plan.condition_of(&consumer.id).as_deref());
        alarms::extend(&mut plan, &consumer, &inbox, &name, &queues, relay, folder)?;

        let mut origin = match has_files {
            true => Origin::default(),
            false => Origin::find(self.from.clone())?,
        };
        // The functions have their own manifest, so they could drift from the consumer's version.
        if origin.lacks_commit() && origin.pin_to_head().is_none() {
            let note = "git could not read lambda-inbox's repository, so pin the dependency in the new functions folder to your consumer's commit yourself.";
            plan.notes.push(note.to_owned());
        }
        let mut tags = vec!["add", "on-postgres", "sqs", "inboxctl", language];
        tags.extend((!inbox.is_new()).then_some("has-inbox"));
        tags.extend((!destinations.is_empty()).then_some("publishes"));
        let project = render_files(path, folder, &consumer, tags, &origin)?;
        let dist = Path::new(&origin.dist);
        let files = match has_files {
            true => Vec::new(),
            false => write::write(folder, &project, dist, "rename or remove them")?,
        };

        let next = plan.describe(path, &consumer.id) + &project.next;
        let folder = match folder.display().to_string() {
            folder if folder.is_empty() => ".".to_owned(),
            folder => folder,
        };
        if common.json {
            print::json(&serde_json::json!({ "folder": folder, "files": files, "next": next }))?;
        } else if has_files {
            print!("Kept the existing files in {folder}.\n\n{next}");
        } else {
            print!("Wrote {folder}:\n  {}\n\n{next}", files.join("\n  "));
        }
        Ok(ExitCode::SUCCESS)
    }

    fn template_path(&self) -> Result<&Path, String> {
        let path = self.template.as_deref().unwrap_or(usual_template());
        path.is_file().then_some(path).ok_or_else(|| {
            let remedy = "run this in your SAM project's folder, or give --template";
            format!("{} was not found: {remedy}", path.display())
        })
    }
}

fn usual_template() -> &'static Path {
    let usual = USUAL_TEMPLATES.map(Path::new);
    let found = usual.into_iter().find(|path| path.exists());
    found.unwrap_or(usual[0])
}

/// Renders the folder `inbox`, and the commands that follow the printed lines.
fn render_files(
    template: &Path,
    folder: &Path,
    consumer: &Consumer,
    mut tags: Vec<&str>,
    origin: &Origin,
) -> Result<Project, Error> {
    let timeout = consumer
        .mappings
        .first()
        .and_then(|mapping| mapping.function.timeout);
    tags.extend(
        timeout
            .filter(|timeout| *timeout < SHORT_TIMEOUT)
            .map(|_| "short-timeout"),
    );
    tags.extend(consumer.has_build_method.then_some("has-build-method"));
    let quote = |path: &Path| shell_quote_if_needed(&path.to_string_lossy());
    let option = match template == usual_template() {
        true => String::new(),
        false => format!(" --template {}", quote(template)),
    };
    let architecture = if consumer.is_arm {
        "--arm64"
    } else {
        "--x86-64"
    };
    let values = StringMap::from([
        ("template".into(), quote(template)),
        ("template_option".into(), option),
        ("functions".into(), quote(&folder.join("functions"))),
        ("architecture_option".into(), architecture.into()),
    ]);
    render::render_templates(&TEMPLATES, tags, values, origin)
}
