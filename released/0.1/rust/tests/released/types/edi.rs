//! The types of `lambda-inbox-edi`.

use lambda_inbox_edi::{
    EdiError, Excerpt, HeaderFault, Interchange, InvalidValue, KeyOptions, Party, Standard, Usage,
};
use std::error::Error;
use std::fmt::Debug;
use std::fmt::Display;
use std::hash::Hash;

implements!(EdiError: Clone + Eq + Error + Send + Sync);
variants!(EdiError:
    Empty, NotAnInterchange { start: Excerpt, fix: &'static str },
    Header { standard: Standard, at: usize, fault: HeaderFault, start: Excerpt },
    SeveralInterchanges { at: usize }, TrailingContent { at: usize, start: Excerpt }; ..
);
implements!(Excerpt: Clone + Debug + Eq + Display + Send + Sync);
implements!(HeaderFault: Clone + Eq + Error + Send + Sync);
variants!(HeaderFault:
    Unterminated, Layout { offset: usize }, Signs, NoUnb, LineEnd, Value { 0: InvalidValue }; ..
);
implements!(InvalidValue: Clone + Eq + Error + Send + Sync);
variants!(InvalidValue: Empty { name: &'static str }, ControlNumber { written: Excerpt }; ..);
implements!(Interchange: Clone + Debug + Eq + Hash + Send + Sync);
implements!(Standard: Copy + Debug + Eq + Hash + Display + Send + Sync);
variants!(Standard: X12, Edifact);
implements!(Usage: Copy + Debug + Eq + Hash + Send + Sync);
variants!(Usage: Production, Test, Information, Unknown { 0: char });
implements!(KeyOptions: Copy + Debug + Default + Eq + Hash + Send + Sync);
fields!(KeyOptions: with_date_time: bool, ignore_internal_routing: bool);
implements!(Party: Clone + Debug + Eq + Hash + Send + Sync);
