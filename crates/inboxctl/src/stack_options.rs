//! Fills in the options that a command has left out, from the stack that `--stack` names. An option
//! that the user has passed is never replaced.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "most commands need nothing from the stack but its operate function"
)]

use crate::call::{Common, Error};
use crate::cli::Command;
use crate::doctor::parts::function_name;
use crate::stack::{Reader, Stack, dead_letter_queue};
use crate::store_variables::{self, StoreVariables};
use crate::ui::{Ui, value_for};
use crate::verify::Verify;
use lambda_inbox::address::name_of;
use lambda_inbox_connect::table::{DYNAMODB_TABLE, RETENTION};
use lambda_inbox_functions::parked::{ParkedCommand, ParkedSelection};
use lambda_inbox_functions::redrive::{KeyKind, Redrive};
use lambda_inbox_functions::{FunctionError, Overrides};
use serde_json::json;

const ADD_OPERATE: &str = "to add one, see \"The operate function\" in docs/guide/deploying.md";

/// Reads the stack, shows it to the user, and completes `common` and `command`. Returns `None` if
/// the command uses no stack.
pub(crate) async fn apply(
    common: &mut Common,
    command: &mut Command,
) -> Result<Option<Stack>, Error> {
    let Some(name) = command.stack_name(common) else {
        return Ok(None);
    };
    let mut stack = Stack::read(&name).await?;
    let (name, account, region) = (&stack.name, &stack.account, &stack.region);
    eprintln!("Stack {name} in account {account}, {region}");
    common.deployment = Some(name.clone());
    narrow(&mut stack, common, command).await?;
    let store = match command {
        Command::Explain { .. }
        | Command::Forget { .. }
        | Command::Redrive { .. }
        | Command::Release(_) => stack.store()?,
        // These check the consumer's store by reading its function.
        Command::Doctor(_) | Command::Verify(_) => StoreVariables::new(),
        _ if common.function.is_some() => StoreVariables::new(),
        _ => stack.store().unwrap_or_default(),
    };
    store_variables::replace(store);
    fill_in_options(&stack, common, command).await?;
    if common.function.is_none() {
        common.function = choose_function(&stack, command)?;
        common.is_function_from_stack = true;
    }
    Ok(Some(stack))
}

/// Narrows the stack to the queue, function and consumer that the options name.
async fn narrow(stack: &mut Stack, common: &Common, command: &mut Command) -> Result<(), Error> {
    let (queue, function) = named_queue_and_function(command);
    if let Some(queue) = queue
        && !stack.choose(|reader| name_of(reader.source()) == name_of(queue))
    {
        eprintln!("warning: no consumer in this stack reads {queue}");
    }
    if let Some(function) = function {
        stack.choose(|reader| reader.function_name() == function_name(function));
    }
    // The other commands only use the database, which may have consumers from other stacks.
    let needs_reader = queue.or(function).is_none()
        && matches!(
            command,
            Command::Doctor(_)
                | Command::Verify(_)
                | Command::Ui(_)
                | Command::Redrive { .. }
                | Command::Release(_)
                | Command::Pause(_)
                | Command::Resume(_)
                | Command::Env(_)
        );
    let needs_name = select_all(command).is_some()
        || matches!(
            command,
            Command::Ui(_)
                | Command::Forget { .. }
                | Command::Redrive { .. }
                | Command::Release(_)
                | Command::Env(_)
        );
    if needs_name && (common.consumer.is_none() || stack.only_consumer().is_err()) {
        stack.look_up_consumer_names().await;
    }
    match common
        .consumer
        .as_ref()
        .map(|name| stack.choose_consumer(name))
    {
        Some(Err(error)) if needs_reader => Err(error),
        _ => Ok(()),
    }
}

fn named_queue_and_function(command: &Command) -> (Option<&str>, Option<&str>) {
    let (queue, function) = match command {
        Command::Explain { queue, .. } => (queue.as_deref(), None),
        Command::Env(env) => (env.queue.as_deref(), None),
        Command::Redrive { command, .. } => (Some(&*command.to), None),
        Command::Release(release) => (Some(&*release.queue), None),
        Command::Verify(verify) => (verify.queue.as_deref(), Some(&*verify.consumer_function)),
        _ => (None, None),
    };
    let is_passed = |value: &&str| !value.is_empty();
    (queue.filter(is_passed), function.filter(is_passed))
}

async fn fill_in_options(
    stack: &Stack,
    common: &Common,
    command: &mut Command,
) -> Result<(), Error> {
    // `--consumer` may have chosen a function whose consumer name is unknown.
    let unnamed = stack.distinct(|reader| reader.consumer.is_none().then(|| reader.label()));
    let consumer = || match &common.consumer {
        Some(name) if !unnamed.contains(&Some(name.as_str())) => Ok(name.clone()),
        _ => stack.consumer_name(),
    };
    if let Some(selection) = select_all(command) {
        selection.consumer = Some(consumer()?);
    }
    match command {
        Command::Doctor(doctor) if doctor.functions.is_empty() => {
            doctor.functions = stack.distinct(|reader| reader.function.clone());
            doctor.functions.extend(stack.support()?.prune);
        }
        Command::Verify(verify) => fill_in_verify(stack, verify)?,
        Command::Ui(ui) => fill_in_ui(stack, ui).await,
        Command::Explain { command, queue, .. } => {
            if store_variables::get(DYNAMODB_TABLE).is_some() {
                command.consumer = Some(consumer()?);
            }
            if queue.is_none() {
                *queue = stack.queue("--queue").await.unwrap_or_else(|error| {
                    eprintln!("note: no DLQ is searched: {error}");
                    None
                });
            }
        }
        Command::Forget { command, .. } => command.consumer = consumer()?,
        Command::Redrive { command, .. } => {
            command.to = queue(stack, &command.to, "--to").await?;
            command.consumer = consumer()?;
            fill_in_redrive(stack, common, command).await?;
        }
        Command::Release(release) => {
            release.queue = queue(stack, &release.queue, "--queue").await?;
            release.consumer = consumer()?;
        }
        Command::Prune { command, .. } => omit_own_consumers(stack, command)?,
        _ => {}
    }
    Ok(())
}

/// Returns the stack's function in which the command runs, or `None` if it needs none.
fn choose_function(stack: &Stack, command: &Command) -> Result<Option<String>, Error> {
    let needs_function = match command {
        Command::Pause(_) | Command::Resume(_) | Command::Env(_) => false,
        Command::Redrive { command, .. } => command.keys_kept.is_none(),
        _ => true,
    };
    if !needs_function {
        return Ok(None);
    }
    let support = stack.support()?;
    let is_on_postgres = stack.store().ok().is_none_or(|store| store.is_empty());
    let (role, function) = match command {
        Command::Migrate { .. } => ("migrate", support.migrate),
        Command::Prune { .. } => ("prune", support.prune),
        _ => ("operate", support.operate),
    };
    if function.is_some() || !is_on_postgres {
        return Ok(function);
    }
    let missing = format!("the stack {} has no {role} function", stack.name);
    match command {
        Command::Doctor(_)
        | Command::Verify(_)
        | Command::Redrive { .. }
        | Command::Release(_)
        | Command::Explain { queue: Some(_), .. } => {
            eprintln!("note: {missing}, so the database is not read; {ADD_OPERATE}");
            Ok(None)
        }
        Command::Migrate { .. } | Command::Prune { .. } => {
            Err(format!("{missing}: pass yours as --function").into())
        }
        _ => Err(format!(
            "{missing}, through which this command reads the database: {ADD_OPERATE}; or, if this \
             machine can reach the database, set DATABASE_URL and leave out the stack"
        )
        .into()),
    }
}

/// Returns the queue that the user has passed as `option`, or else the consumer's queue.
async fn queue(stack: &Stack, passed: &str, option: &str) -> Result<String, Error> {
    // A plain name would be looked up in the default region, which may not be the stack's.
    let is_named = |reader: &&Reader| name_of(reader.source()) == passed;
    if let Some(reader) = stack.readers.iter().find(is_named) {
        return Ok(reader.source().to_owned());
    }
    if !passed.is_empty() {
        return Ok(passed.to_owned());
    }
    let no_queue =
        "the consumer reads no SQS queue: for a stream or broker, see `inboxctl parked list`";
    Ok(stack.queue(option).await?.ok_or(no_queue)?)
}

/// Sets the DLQ, the key retention and the kind of key.
///
/// The kind of key is only in the handler's code. If a wrong guess could process a message twice,
/// we guess only for a dry run, which moves nothing.
async fn fill_in_redrive(
    stack: &Stack,
    common: &Common,
    redrive: &mut Redrive,
) -> Result<(), Error> {
    if redrive.from.is_empty() {
        let missing = format!("{} has no dead-letter queue", name_of(&redrive.to));
        redrive.from = dead_letter_queue(&redrive.to).await?.ok_or(missing)?;
    }
    let parse = |retention: Option<String>| humantime::parse_duration(&retention?).ok();
    let support = stack.support()?;
    if !stack.store()?.is_empty() {
        redrive.keys_kept = redrive.keys_kept.or(parse(store_variables::get(RETENTION)));
    } else if common.function.is_none() && support.operate.is_none() {
        let missing = format!("the stack {} has no operate function", stack.name);
        eprintln!("note: {missing}, so the database is not read; {ADD_OPERATE}");
        if matches!(redrive.key, None | Some(KeyKind::MessageId)) {
            let needs_key = "without the database, a redrive needs `--key other`, which is safe \
                only if the consumer takes its key from the body or an attribute";
            guess_key(redrive, KeyKind::Other, needs_key)?;
        }
        let unknown = "the stack does not show the key retention: pass it as --keys-kept";
        let retention = redrive.keys_kept.or(parse(support.retention));
        redrive.keys_kept = Some(retention.ok_or(unknown)?);
    }
    if redrive.key.is_none() && redrive.to.ends_with(".fifo") {
        let needs_key = format!(
            "{}; if the key is the deduplication id, no redrive is safe",
            FunctionError::NoKey
        );
        guess_key(redrive, KeyKind::MessageId, &needs_key)?;
    }
    Ok(())
}

/// Sets the kind of key for a dry run, and fails with `reason` for a real one.
fn guess_key(redrive: &mut Redrive, key: KeyKind, reason: &str) -> Result<(), Error> {
    if !redrive.dry_run {
        return Err(reason.into());
    }
    eprintln!("note: after this dry run, {reason}");
    redrive.key = Some(key);
    Ok(())
}

fn fill_in_verify(stack: &Stack, verify: &mut Verify) -> Result<(), Error> {
    if verify.consumer_function.is_empty() {
        let first = stack.only_consumer()?;
        let reader = stack.readers.iter().find(|reader| reader.reads_sqs());
        verify.consumer_function = reader.unwrap_or(first).function.clone();
    }
    verify.prune = verify.prune.take().or(stack.support()?.prune);
    Ok(())
}

/// Adds the function and the queue of each consumer whose name is known.
async fn fill_in_ui(stack: &Stack, ui: &mut Ui) {
    for name in stack.distinct(|reader| &reader.consumer) {
        let mut stack = stack.clone();
        stack.choose(|reader| reader.consumer == *name);
        let Some(name) = name else {
            let function = stack.readers[0].function_name();
            eprintln!("warning: the consumer name of {function} is unknown: pass --consumer");
            continue;
        };
        if value_for(&ui.consumer_function, name).is_none() {
            let function = stack.readers[0].function.clone();
            ui.consumer_function.push((name.clone(), function));
        }
        if value_for(&ui.queue, name).is_none() {
            match stack.queue(&format!("--queue {name}=QUEUE")).await {
                Ok(queue) => ui.queue.extend(queue.map(|queue| (name.clone(), queue))),
                Err(error) => eprintln!("warning: no queue is shown for {name}: {error}"),
            }
        }
    }
}

/// Removes `--consumer` from the request if it only served to choose the prune function, because
/// the prune functions in Node and Python reject that field.
fn omit_own_consumers(stack: &Stack, command: &mut Overrides) -> Result<(), Error> {
    let mut request = json!(command);
    if request["consumers"] == json!(stack.support()?.consumers) {
        request["consumers"] = json!([]);
        *command = serde_json::from_value(request)?;
    }
    Ok(())
}

/// Returns the arguments of a `parked` command that has `--all`.
fn select_all(command: &mut Command) -> Option<&mut ParkedSelection> {
    let Command::Parked {
        command:
            ParkedCommand::Retry(selection)
            | ParkedCommand::Drop(selection)
            | ParkedCommand::Skip(selection),
        ..
    } = command
    else {
        return None;
    };
    selection.all.then_some(selection)
}
