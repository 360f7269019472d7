//! Paginates the message groups in the outbox for one relay run.
//!
//! One query covers a *page* of up to 100 groups. Pages are visited round-robin, so that neither a
//! long group nor a destination with many groups delays the others. The cursor moves past blocked
//! groups, so a run does not keep rescanning them.

use lambda_inbox_store::outbox::{Due, Group};
use std::collections::VecDeque;

/// A group name that sorts after all real ones, which are printable ASCII. A page with this cursor
/// starts at the next destination.
const AFTER_ALL_GROUPS: &str = "\x7f";

/// The groups that one query covers.
pub(super) struct Page {
    /// The cursor, as `(destination, group name)`. The page starts with the first group after it.
    pub(super) after: Group,
    /// Whether this run has queried the page before, in which case the following pages are already
    /// queued.
    is_revisit: bool,
}

/// The pages that a run still has to query.
pub(super) struct Pages(VecDeque<Page>);

impl Pages {
    /// Creates a queue that holds only the first page.
    pub(super) fn new() -> Self {
        let mut pages = Self(VecDeque::new());
        pages.add((String::new(), AFTER_ALL_GROUPS.to_owned()), false);
        pages
    }

    pub(super) fn next(&mut self) -> Option<Page> {
        self.0.pop_front()
    }

    /// Queues the pages that follow `page`, and requeues `page` if it may have more messages. `due`
    /// is the result of its query.
    pub(super) fn add_successors(&mut self, page: Page, due: Due) {
        if let Some(last) = due.last.filter(|_| !page.is_revisit) {
            // `last` is the last group that the query covered.
            let starts_at_destination = page.after.1 == AFTER_ALL_GROUPS;
            if starts_at_destination {
                // Skip the remaining groups of `last`'s destination, to reach the next destination.
                self.add((last.0.clone(), AFTER_ALL_GROUPS.to_owned()), false);
            }
            // Continue with the groups after `last`. A page that began partway through a
            // destination continues only within it, because other pages cover later destinations.
            if starts_at_destination || last.0 == page.after.0 {
                self.add(last, false);
            }
        }
        if due.has_more {
            self.add(page.after, true);
        }
    }

    fn add(&mut self, after: Group, is_revisit: bool) {
        self.0.push_back(Page { after, is_revisit });
    }
}
