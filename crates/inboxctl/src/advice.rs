//! Completes the commands that a command suggests, so that they reach the same deployment.

use crate::call::Common;
use crate::print::shell_quote_if_needed;

/// The commands that take the operate function as `--function`.
const OPERATE_COMMANDS: [&str; 14] = [
    "calls", "causes", "discard", "explain", "failures", "forget", "outbox", "parked", "redrive",
    "relay", "release", "reopen", "status", "verify",
];

impl Common {
    /// Adds `--stack` and `--function` to the commands that `advice` suggests, if this command has
    /// those options, because they cannot reach the database without them either.
    pub(crate) fn with_function(&self, advice: &str) -> String {
        let function = self.function.as_deref();
        let Some(function) = function.filter(|_| !self.is_function_from_stack) else {
            return self.with_stack(advice);
        };
        let mut options = format!("--function {}", shell_quote_if_needed(function));
        options.extend(self.stack_option().map(|option| format!(" {option}")));
        add_options(advice, &OPERATE_COMMANDS, &options)
    }

    /// Adds only `--stack`, and removes the placeholders that a stack makes unnecessary.
    pub(crate) fn with_stack(&self, advice: &str) -> String {
        if self.resolved_stack.is_none() {
            return advice.to_owned();
        }
        let advice = advice
            .replace("--dry-run --consumer NAME", "--dry-run")
            .replace("prune --function NAME", "prune");
        let Some(option) = self.stack_option() else {
            return advice;
        };
        let advice = add_options(&advice, &OPERATE_COMMANDS, &option);
        let advice = advice.replace("`inboxctl doctor`", &format!("`inboxctl {option} doctor`"));
        // Elsewhere in a text, `migrate` refers to another database, so don't add `--stack`.
        match advice.starts_with("inboxctl migrate") || advice.starts_with("inboxctl prune") {
            true => add_options(&advice, &["migrate", "prune"], &option),
            false => advice,
        }
    }

    fn stack_option(&self) -> Option<String> {
        let name = shell_quote_if_needed(self.stack.as_ref()?);
        Some(format!("--stack {name}"))
    }
}

fn add_options(advice: &str, commands: &[&str], options: &str) -> String {
    commands.iter().fold(advice.to_owned(), |text, command| {
        text.replace(
            &format!("inboxctl {command}"),
            &format!("inboxctl {options} {command}"),
        )
    })
}
