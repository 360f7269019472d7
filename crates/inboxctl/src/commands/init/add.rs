//! `inboxctl add`: adds the inbox to an existing SAM project. The Node and Python packages have
//! this command too, with the same results. If the function's runtime is none of our languages,
//! each program uses its own.

use super::origin::Origin;
use super::{consumer, render, write};
use crate::call::{Common, Error};
use crate::{print, text};
use clap::Args;
use lambda_inbox::Consumer;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const TEMPLATES: [&str; 4] = ["sam/inbox.yaml", "sam/alarms.yaml", "sam/operate/", "add/"];

/// Add the migration, the prune and the alarms to an existing SAM project
#[derive(Debug, Args)]
#[command(
    after_help = "This command writes the folder `inbox` next to your template, and prints the lines to add to that template. Existing files are never overwritten.

Examples:
  inboxctl add orders
  inboxctl add orders --function OrdersFunction --publish-to ReceiptsQueue"
)]
pub(crate) struct Add {
    /// The name that your handler passes to its inbox
    #[arg(value_name = "CONSUMER", value_parser = |name: &str| Consumer::new(name))]
    name: Consumer,
    /// Your SAM template [default: template.yaml, .yml or .json]
    #[arg(long, value_name = "FILE")]
    template: Option<PathBuf>,
    /// A queue or topic that the handler publishes to; can be repeated [default: those that it refers to]
    #[arg(long, value_name = "ID|ARN")]
    publish_to: Vec<String>,
    /// Where the functions get lambda-inbox, as for init
    #[arg(long, value_name = "URL|FOLDER")]
    from: Option<String>,
}

impl Add {
    pub(crate) fn run(self, common: &Common) -> Result<ExitCode, Error> {
        let usual = ["template.yaml", "template.yml", "template.json"].map(Path::new);
        let found = usual.into_iter().find(|path| path.exists());
        let path = self.template.as_deref().or(found).unwrap_or(usual[0]);
        let template = path.display().to_string();
        if !path.is_file() {
            let remedy = "run this in your SAM project's folder, or give --template";
            return Err(format!("{template} was not found: {remedy}").into());
        }
        let content = text::decode(&std::fs::read(path)?, &template)?;
        let function = common.function.as_deref();
        let (tags, mut values) = consumer::describe(&content, function, &self.publish_to)?;
        values.insert("name".into(), self.name.to_string());
        values.insert("template".into(), template);
        let origin = Origin::find(self.from)?;
        let project = render::render_templates(&TEMPLATES, tags, values, &origin)?;
        let folder = path.with_file_name("inbox");
        let dist = Path::new(&origin.dist);
        let files = match folder.join("inbox.yaml").exists() {
            true => Vec::new(),
            false => write::write(&folder, &project, dist, "rename or remove them")?,
        };

        let (folder, next) = (folder.display().to_string(), project.next);
        if common.json {
            print::json(&serde_json::json!({ "folder": folder, "files": files, "next": next }))?;
        } else if files.is_empty() {
            print!("Kept the existing files in {folder}.\n\n{next}");
        } else {
            print!("Wrote {folder}:\n  {}\n\n{next}", files.join("\n  "));
        }
        Ok(ExitCode::SUCCESS)
    }
}
