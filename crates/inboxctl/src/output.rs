//! Writes to standard output and standard error, either of which may be a pipe that its reader has
//! closed, as in `inboxctl failures | head`.
//!
//! The standard library's print macros panic in that case, so this module replaces them for the
//! whole crate. A command whose output is lost still runs to its end, so that it never leaves a
//! change half done and its exit code still reports a failure. Restoring the default action of
//! SIGPIPE would do neither, and would also apply to sockets.

use std::fmt::Arguments;
use std::io::{self, Write, stderr, stdout};
use std::sync::OnceLock;

/// The exit code of a command that has succeeded, but whose standard output was closed early.
/// Shells report the same code for SIGPIPE.
pub(crate) const EXIT_CLOSED_PIPE: u8 = 141;

static STDOUT_ERROR: OnceLock<io::Error> = OnceLock::new();

macro_rules! print {
    ($($text:tt)+) => { $crate::output::write_stdout(format_args!($($text)+)) };
}

macro_rules! println {
    ($($text:tt)+) => { print!("{}\n", format_args!($($text)+)) };
}

macro_rules! eprint {
    ($($text:tt)+) => { $crate::output::write_stderr(format_args!($($text)+)) };
}

macro_rules! eprintln {
    ($($text:tt)+) => { eprint!("{}\n", format_args!($($text)+)) };
}

/// Returns the first error from writing to standard output. A command that never ends by itself
/// must stop if there is one.
pub(crate) fn stdout_error() -> Option<&'static io::Error> {
    STDOUT_ERROR.get()
}

pub(crate) fn write_stdout(text: Arguments<'_>) {
    let mut stdout = stdout().lock();
    let written = stdout.write_all(text.to_string().as_bytes());
    if let Err(error) = written.and_then(|()| stdout.flush()) {
        STDOUT_ERROR.get_or_init(|| error);
    }
}

/// Ignores errors, because there is nowhere left to report them.
pub(crate) fn write_stderr(text: Arguments<'_>) {
    let _ = stderr().write_fmt(text);
}
