//! Fills in the options that a command has left out, from the stack that `--stack` names. An option
//! that the user has passed is never replaced.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "most commands need nothing from the stack but its operate function"
)]

use crate::call::{Common, Error, STACK_REGION, STACK_VARIABLE};
use crate::cli::Command;
use crate::commands::redrive::SAFE_ONLY_IF;
use crate::stack::{ConsumerMapping, Stack, dead_letter_queue};
use crate::store_variables::{self, StoreVariables};
use crate::ui::{Ui, value_for};
use crate::verify::Verify;
use lambda_inbox::address::name_of;
use lambda_inbox_connect::table::{DYNAMODB_TABLE, RETENTION, RETENTION_PER_CONSUMER};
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
    common.resolved_stack = Some(name.clone());
    _ = STACK_REGION.set(region.clone());
    check_database_variables(&stack, common)?;
    narrow(&mut stack, common, command).await?;
    let store = match command {
        Command::Explain { .. }
        | Command::Forget { .. }
        | Command::Redrive { .. }
        | Command::Release(_)
        | Command::Discard(_) => stack.store()?,
        // These check the consumer's store by reading its function.
        Command::Doctor(_) | Command::Verify(_) => StoreVariables::new(),
        _ if common.function.is_some() => StoreVariables::new(),
        _ => stack.store().unwrap_or_default(),
    };
    // The library's redrive reads these two from the environment, so they cannot be hidden.
    for setting in [RETENTION, RETENTION_PER_CONSUMER] {
        let can_redrive = matches!(command, Command::Redrive { .. } | Command::Ui(_));
        if can_redrive && store_variables::differs(setting, &store) {
            return Err(format!(
                "{setting} is set, but a redrive must use the stack's key retention: unset it"
            )
            .into());
        }
    }
    store_variables::replace(store);
    fill_in_options(&stack, common, command).await?;
    if common.function.is_none() {
        common.function = choose_function(&stack, command)?;
        common.is_function_from_stack = true;
    }
    Ok(Some(stack))
}

/// Lets only the option `--stack` override the shell's database. With the variable, either of the
/// two may be left over from earlier work.
fn check_database_variables(stack: &Stack, common: &Common) -> Result<(), Error> {
    for setting in store_variables::DATABASES {
        let mut stores = stack.mappings.iter().map(|mapping| &mapping.store);
        if setting.in_env().is_none()
            || stores.any(|store| !store_variables::differs(setting, store))
        {
            continue;
        }
        if common.stack.is_none() {
            return Err(format!(
                "both {STACK_VARIABLE} and {setting} are set, and they may refer to different \
                 databases: unset one of them, or pass --stack \"${STACK_VARIABLE}\" to use the stack"
            )
            .into());
        }
        eprintln!("note: {setting} is ignored, because this command uses a stack");
    }
    Ok(())
}

/// Narrows the stack to the consumer, queue and function that the options name. A queue's name is
/// replaced with its ARN, because the queue may be in another account.
async fn narrow(stack: &mut Stack, common: &Common, command: &mut Command) -> Result<(), Error> {
    let changes_queue_or_mapping = matches!(
        command,
        Command::Pause(_)
            | Command::Resume(_)
            | Command::Redrive { .. }
            | Command::Release(_)
            | Command::Discard(_)
    );
    let needs_fifo = matches!(command, Command::Release(_));
    let (queue, function) = match command {
        Command::Explain { queue, .. } => (queue.as_mut(), None),
        Command::Env(env) => (env.queue.as_mut(), None),
        Command::Redrive { command, .. } => (Some(&mut command.to), None),
        Command::Release(release) => (Some(&mut release.queue), None),
        Command::Discard(discard) => (Some(&mut discard.queue), None),
        Command::Verify(verify) => (verify.queue.as_mut(), Some(&verify.consumer_function)),
        Command::Pause(options) | Command::Resume(options) => {
            (None, options.consumer_function.as_ref())
        }
        _ => (None, None),
    };
    let queue = queue.filter(|queue| !queue.is_empty());
    let function = function.filter(|function| !function.is_empty());
    // For a prune, `*` means all consumers.
    let consumer = common.consumer.as_deref().filter(|name| *name != "*");
    stack.look_up_consumer_names(consumer).await;
    if let Some(name) = consumer {
        stack.choose_consumer(
            name,
            changes_queue_or_mapping && queue.is_none() && function.is_none(),
        )?;
    }
    if let Some(queue) = queue {
        *queue = stack.choose_queue(queue)?;
    }
    if let Some(function) = function {
        stack.choose_function(function)?;
    }
    if needs_fifo {
        stack.retain_if_any(ConsumerMapping::reads_fifo_queue);
    }
    Ok(())
}

async fn fill_in_options(
    stack: &Stack,
    common: &Common,
    command: &mut Command,
) -> Result<(), Error> {
    if let Some(selection) = parked_all_arguments(command) {
        selection.consumer = Some(stack.consumer_name()?);
    }
    match command {
        Command::Doctor(doctor) if doctor.functions.is_empty() => {
            doctor.functions = stack.distinct(|mapping| mapping.function.clone());
            doctor
                .functions
                .extend(stack.inbox_functions().unwrap_or_default().prune);
        }
        Command::Verify(verify) => fill_in_verify(stack, verify)?,
        Command::Ui(ui) => fill_in_ui(stack, common, ui).await?,
        Command::Explain {
            command,
            queue,
            is_queue_from_stack,
            ..
        } => {
            if store_variables::get(DYNAMODB_TABLE).is_some() {
                command.consumer = Some(stack.consumer_name()?);
            }
            if queue.is_none() {
                *is_queue_from_stack = true;
                *queue = stack.queue("--queue").await.unwrap_or_else(|error| {
                    eprintln!("note: no DLQ is searched: {error}");
                    None
                });
            }
        }
        Command::Forget { command, .. } => command.consumer = stack.consumer_name()?,
        Command::Redrive { command, .. } => {
            command.to = queue(stack, "--to").await?;
            command.consumer = stack.consumer_name()?;
            fill_in_redrive(stack, common, command).await?;
        }
        Command::Release(release) => {
            release.queue = queue(stack, "--queue").await?;
            release.consumer = stack.consumer_name()?;
        }
        Command::Discard(discard) => {
            discard.queue = queue(stack, "--queue").await?;
            discard.consumer = stack.consumer_name()?;
        }
        Command::Prune { command, .. } => drop_redundant_consumers(stack, common, command)?,
        _ => {}
    }
    Ok(())
}

/// Returns the stack's function in which the command runs, or `None` if it needs none.
fn choose_function(stack: &Stack, command: &Command) -> Result<Option<String>, Error> {
    let is_on_postgres = stack.store().ok().is_none_or(|store| store.is_empty());
    match command {
        Command::Pause(_) | Command::Resume(_) | Command::Env(_) => return Ok(None),
        Command::Redrive { .. } if !is_on_postgres => return Ok(None),
        _ => {}
    }
    let functions = match stack.inbox_functions() {
        Err(error) if matches!(command, Command::Status { .. }) => {
            eprintln!("note: the database is not read: {error}");
            return Ok(None);
        }
        functions => functions?,
    };
    let (role, function) = match command {
        Command::Migrate { .. } => ("migrate", functions.migrate),
        Command::Prune { .. } => ("prune", functions.prune),
        _ => ("operate", functions.operate),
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
        | Command::Discard(_)
        | Command::Status { .. }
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

async fn queue(stack: &Stack, option: &str) -> Result<String, Error> {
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
    let functions = stack.inbox_functions()?;
    if !stack.store()?.is_empty() {
        redrive.keys_kept = redrive.keys_kept.or(parse(store_variables::get(RETENTION)));
    } else if common.function.is_none() && functions.operate.is_none() {
        if redrive.key != Some(KeyKind::Other) {
            let needs_key = format!(
                "the stack {} has no operate function, so a redrive needs `--key other`, which is \
                 {SAFE_ONLY_IF}; {ADD_OPERATE}",
                stack.name
            );
            if redrive.key.is_some() || !redrive.dry_run {
                return Err(needs_key.into());
            }
            eprintln!(
                "note: This dry run assumes `--key other`. A real redrive needs that option, which is {SAFE_ONLY_IF}."
            );
            redrive.key = Some(KeyKind::Other);
        }
        let unknown = "the stack does not show the key retention: pass it as --keys-kept";
        let retention = redrive.keys_kept.or(parse(functions.retention));
        redrive.keys_kept = Some(retention.ok_or(unknown)?);
    }
    if redrive.key.is_none() && redrive.to.ends_with(".fifo") {
        let needs_key = format!(
            "{}; if the key is the deduplication id, no redrive is safe",
            FunctionError::NoKey
        );
        if !redrive.dry_run {
            return Err(needs_key.into());
        }
        eprintln!(
            "note: This dry run assumes `--key message-id`. For a real redrive, {needs_key}."
        );
        redrive.key = Some(KeyKind::MessageId);
    }
    Ok(())
}

fn fill_in_verify(stack: &Stack, verify: &mut Verify) -> Result<(), Error> {
    if verify.consumer_function.is_empty() {
        let first = stack.only_consumer()?;
        let mapping = stack.mappings.iter().find(|mapping| mapping.reads_sqs());
        verify.consumer_function = mapping.unwrap_or(first).function.clone();
    }
    verify.prune = verify
        .prune
        .take()
        .or(stack.inbox_functions().unwrap_or_default().prune);
    Ok(())
}

/// Adds the function and the queue of each consumer whose name is known.
async fn fill_in_ui(stack: &Stack, common: &Common, ui: &mut Ui) -> Result<(), Error> {
    if common.consumer.is_some() && !stack.mappings.is_empty() {
        stack.only_consumer()?;
    }
    for label in stack.distinct(ConsumerMapping::label) {
        let mut stack = stack.clone();
        stack.retain_if_any(|mapping| mapping.label() == label);
        let Ok(name) = &stack.consumer_name() else {
            eprintln!("warning: the consumer name of {label} is unknown: pass --consumer");
            continue;
        };
        if value_for(&ui.consumer_function, name).is_none() {
            let function = stack.mappings[0].function.clone();
            ui.consumer_function.push((name.clone(), function));
        }
        let has_queue = value_for(&ui.queue, name).is_some();
        match stack.queue(&format!("--queue {name}=QUEUE")).await {
            Ok(_) if has_queue => {}
            Ok(queue) => ui.queue.extend(queue.map(|queue| (name.clone(), queue))),
            Err(_) if has_queue => ui.may_have_other_queues = true,
            Err(error) => eprintln!("warning: no queue is shown for {name}: {error}"),
        }
    }
    Ok(())
}

/// Removes `--consumer` from the request if it only served to choose the prune function, because
/// the prune functions in Node and Python reject that field.
fn drop_redundant_consumers(
    stack: &Stack,
    common: &Common,
    command: &mut Overrides,
) -> Result<(), Error> {
    let functions = stack.inbox_functions().unwrap_or_default();
    let is_stacks_prune = common.function.is_none() || common.function == functions.prune;
    let mut request = json!(command);
    if is_stacks_prune && request["consumers"] == json!(functions.consumers) {
        request["consumers"] = json!([]);
        *command = serde_json::from_value(request)?;
    }
    Ok(())
}

/// Returns the arguments of a `parked` command that has `--all`.
fn parked_all_arguments(command: &mut Command) -> Option<&mut ParkedSelection> {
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
