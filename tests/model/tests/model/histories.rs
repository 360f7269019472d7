//! Which histories the model explains.

use lambda_inbox_model::Event::{self, *};
use lambda_inbox_model::{Checked, Rejected, check};

/// Each follows `Sent, Delivered`.
#[rustfmt::skip]
const POSSIBLE: &[(&str, &[Event])] = &[
    ("no fault", &[Published, Done, Effects(1), Marked, Drained]),
    ("a lost delete", &[Done, Delivered, Done, Effects(1), Drained]),
    ("three at once", &[Delivered, Delivered, Done, Failed, Done, Effects(1)]),
    ("a COMMIT after the timeout", &[Failed, Effects(0), Effects(1)]),
    ("a redrive", &[Failed, DeadLettered, SentBack, LetterDeleted, Delivered, Done, Drained]),
    ("two redrives at once", &[Failed, SentBack, SentBack, LetterDeleted, LetterDeleted, Effects(0)]),
    ("a redrive that was frozen", &[Failed, SentBack, LetterDeleted, SentBack, Delivered, Done, Drained]),
    ("a copy that a FIFO queue drops", &[Done, Sent, Drained]),
    ("copies as letters beside an open delivery", &[DeadLettered, DeadLettered, SentBack, SentBack, LetterDeleted, Done, LetterDeleted, Drained]),
    ("a letter that was booked", &[Failed, LetterDeleted, Effects(1), Drained]),
    ("a relay that was frozen", &[Done, Published, Marked, Published]),
    ("a commit that a power loss takes back", &[Effects(1), Effects(0), Failed, Delivered, Done, Effects(1), Drained]),
    ("a commit that is taken back and made again", &[Delivered, Effects(1), Effects(0), Done, Done, Effects(1), Drained]),
    ("a second effect that is taken back", &[Done, Aged, KeyGone, Delivered, Effects(2), Effects(1), KeyGone]),
    ("a copy after the retention", &[Done, Aged, KeyGone, Sent, Delivered, Done, Effects(2)]),
];

/// Each follows `Sent, Delivered`, and only its last event is impossible.
#[rustfmt::skip]
const IMPOSSIBLE: &[(&str, &[Event])] = &[
    ("done without an effect", &[Done, Effects(0)]),
    ("done without a delivery", &[Failed, Done]),
    ("doubled", &[Failed, Delivered, Done, Effects(2)]),
    ("doubled after a power loss", &[Effects(1), Effects(0), Failed, Delivered, Done, Effects(2)]),
    ("taken back after it was done", &[Done, Effects(1), Effects(0)]),
    ("taken back after it was published", &[Published, Effects(1), Effects(0)]),
    ("taken back after its letter was deleted", &[Failed, LetterDeleted, Effects(1), Effects(0)]),
    ("lost after a power loss", &[Effects(1), Failed, Effects(0), Drained]),
    ("a young key is gone", &[Done, KeyGone]),
    ("lost", &[Failed, Drained]),
    ("published without a commit", &[Published, Failed, Effects(0)]),
    ("marked but not sent", &[Done, Marked]),
    ("deleted before it was sent back", &[Failed, LetterDeleted, SentBack, Effects(0)]),
];

fn whole(events: &[Event]) -> Vec<Event> {
    [&[Sent, Delivered], events].concat()
}

#[test]
fn what_faults_can_cause_is_accepted() {
    for (key, events) in POSSIBLE {
        check(whole(events).into_iter().map(|event| (key, event))).unwrap();
    }
}

#[test]
fn a_broken_promise_is_rejected_at_the_event_that_shows_it() {
    for (key, events) in IMPOSSIBLE {
        let events = whole(events);
        let checked = check(events.iter().chain(&[Sent]).map(|event| (key, *event)));
        assert_eq!(checked, Err(Rejected { key, events }));
    }
}

#[test]
fn one_doubled_message_is_found_among_a_hundred_thousand() {
    let keys = 100_000;
    let mut history = Vec::new();
    for place in 0..10 {
        for (key, (_, events)) in POSSIBLE.iter().cycle().take(keys).enumerate() {
            let event = [Sent, Delivered].iter().chain(*events).nth(place);
            history.extend(event.map(|event| (key, *event)));
        }
    }
    let events = history.len();
    assert_eq!(check(history.clone()), Ok(Checked { keys, events }));
    history.push((0, Effects(2)));
    assert_eq!(check(history).unwrap_err().key, 0);
}
