//! A set of stacks that are evaluated together, so that references between them can be resolved.

use super::budget::Budget;
use crate::doctor::file::File;
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// All stacks, and the state that is shared while they are evaluated.
#[derive(Default)]
pub(super) struct Stacks {
    pub(super) all: Vec<Stack>,
    /// The values passed with `--parameter`.
    pub(super) cli_parameters: HashMap<String, String>,
    pub(super) exports: Vec<Export>,
    /// A cache of evaluated conditions, keyed by stack index, condition name and a boolean.
    ///
    /// The boolean says whether the evaluation recorded `Notes` for the report. It is needed
    /// because a cache hit records none, so a condition that was first evaluated without notes
    /// would never have its assumptions reported.
    pub(super) conditions: RefCell<HashMap<(usize, String, bool), Value>>,
    /// The values that were guessed for each unknown parameter, keyed by stack index and a
    /// description of the parameter. More than one value means that the guesses conflict.
    pub(super) guesses: RefCell<HashMap<(usize, String), HashSet<String>>>,
    /// The current recursion depth of [`Template::evaluate`].
    pub(super) depth: Cell<usize>,
    /// Whether the current evaluation has exceeded the depth limit, which indicates a cycle.
    pub(super) has_cycle: Cell<bool>,
    pub(super) budget: Budget,
}

/// One instance of a template. A file that is nested twice results in two stacks.
pub(super) struct Stack {
    pub(super) file: Arc<File>,
    /// The template, with its `Fn::ForEach` loops expanded.
    pub(super) root: Value,
    /// For a nested stack, the index of its parent and its logical ID in that parent.
    pub(super) parent: Option<(usize, String)>,
}

/// An exported output, with the index of its stack and its unevaluated value.
pub(super) struct Export {
    pub(super) name: String,
    pub(super) stack: usize,
    pub(super) value: Value,
}

/// The lines for the report's "Not checked" and "Assumed" sections.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) not_checked: RefCell<Vec<String>>,
    pub(super) assumed: RefCell<Vec<String>>,
}

/// A handle for evaluating one stack, which also gives access to the other stacks.
#[derive(Clone, Copy)]
pub(super) struct Template<'a> {
    pub(super) stacks: &'a Stacks,
    pub(super) index: usize,
    pub(super) root: &'a Value,
    /// Collects lines for the report. `None` while reading values that the report need not mention.
    pub(super) notes: Option<&'a Notes>,
}

impl Stacks {
    /// Returns a handle for the stack at this index, which records no notes.
    pub(super) fn template(&self, index: usize) -> Template<'_> {
        Template {
            stacks: self,
            index,
            root: &self.all[index].root,
            notes: None,
        }
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = Template<'_>> {
        (0..self.all.len()).map(|index| self.template(index))
    }

    /// Returns the declaration of this parameter in each stack that has one.
    pub(super) fn parameter_declarations(&self, name: &str) -> impl Iterator<Item = &Value> {
        let stacks = self.all.iter();
        stacks.filter_map(move |stack| stack.root["Parameters"].get(name))
    }
}

impl<'a> Template<'a> {
    pub(super) fn stack(self) -> &'a Stack {
        &self.stacks.all[self.index]
    }

    /// Returns a handle that adds no lines to the report.
    pub(super) fn silent(self) -> Self {
        self.stacks.template(self.index)
    }

    /// Returns a handle for another stack, which records its notes in the same place as this one.
    pub(super) fn other_stack(self, index: usize) -> Self {
        Self {
            notes: self.notes,
            ..self.stacks.template(index)
        }
    }

    /// Returns the parent of a nested stack, and this stack's logical ID in it.
    pub(super) fn parent(self) -> Option<(Self, &'a str)> {
        let (index, id) = self.stack().parent.as_ref()?;
        Some((self.other_stack(*index), id))
    }

    /// Returns the nested stack with this logical ID, if its template was found.
    pub(super) fn child(self, id: &str) -> Option<Self> {
        let parent = Some((self.index, id.to_owned()));
        let index = self
            .stacks
            .all
            .iter()
            .position(|stack| stack.parent == parent)?;
        Some(self.other_stack(index))
    }

    /// Selects the closest of several candidates, each given with the index of its stack. Returns
    /// `None` if there is no candidate or a tie.
    ///
    /// A candidate in this stack is closest, followed by one in the same folder. The folder matters
    /// because pipeline stages reuse the same names, and each stage has its own folder.
    pub(super) fn nearest<T>(
        self,
        candidates: impl Iterator<Item = (usize, T)>,
    ) -> Option<(Self, T)> {
        let folder = |index: usize| self.stacks.all[index].file.path.parent();
        let distance = |index| (index != self.index, folder(index) != folder(self.index));
        let mut candidates: Vec<_> = candidates.collect();
        candidates.sort_by_key(|(index, _)| distance(*index));
        let mut candidates = candidates.into_iter();
        let (index, first) = candidates.next()?;
        let is_tie = candidates.any(|(other, _)| distance(other) == distance(index));
        (!is_tie).then(|| (self.other_stack(index), first))
    }

    pub(super) fn note_not_checked(self, line: String) {
        if let Some(notes) = self.notes {
            notes.not_checked.borrow_mut().push(line);
        }
    }

    pub(super) fn note_assumption(self, line: String) {
        if let Some(notes) = self.notes {
            notes.assumed.borrow_mut().push(line);
        }
    }
}
