//! One query looks at a hundred message groups: a page. Pages take turns, so that neither a long group nor a destination with many
//! groups holds up the others, and groups that cannot be sent are passed once in a run.

use lambda_inbox_store::outbox::{Due, Group};
use std::collections::VecDeque;

/// Sorts after every group, because their names are printable ASCII.
const AFTER_ALL: &str = "\x7f";

pub(super) struct Page {
    /// The group before its first one.
    pub(super) after: Group,
    /// Whether this run has looked at it before.
    is_known: bool,
}

/// The pages that a run still has to look at.
pub(super) struct Pages(VecDeque<Page>);

impl Pages {
    pub(super) fn new() -> Self {
        let mut pages = Self(VecDeque::new());
        pages.add((String::new(), AFTER_ALL.to_owned()), false);
        pages
    }

    pub(super) fn next(&mut self) -> Option<Page> {
        self.0.pop_front()
    }

    /// Adds the pages that follow from what this one had.
    pub(super) fn follow(&mut self, page: Page, due: Due) {
        if let Some(last) = due.last.filter(|_| !page.is_known) {
            // One line of pages goes from destination to destination, and starts another one through the groups of each.
            let finds_destinations = page.after.1 == AFTER_ALL;
            if finds_destinations {
                self.add((last.0.clone(), AFTER_ALL.to_owned()), false);
            }
            if finds_destinations || last.0 == page.after.0 {
                self.add(last, false);
            }
        }
        if due.has_more {
            self.add(page.after, true);
        }
    }

    fn add(&mut self, after: Group, is_known: bool) {
        self.0.push_back(Page { after, is_known });
    }
}
