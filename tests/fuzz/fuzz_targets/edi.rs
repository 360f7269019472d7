//! The input is an interchange. The readers agree, a resend is a duplicate, and two interchanges never pass for one.
#![no_main]

use base64::prelude::{BASE64_STANDARD, Engine};
use lambda_inbox::Inbox;
use lambda_inbox::edi::{KeyOptions, first_header, identities, identity};
use lambda_inbox::fuzzing::Reading;
use lambda_inbox::key::Edi;
use lambda_inbox_fuzz::{assert_same, inbox, read_body};
use std::sync::LazyLock;

const SECOND: &[u8] = b"\nUNB+UNOC:3+MILL:ZZ+SHOP:ZZ+260105:0930+2'UNZ+0+2'";

static INBOX: LazyLock<Inbox> = LazyLock::new(|| inbox(Edi::new().base64()).build().unwrap());

libfuzzer_sys::fuzz_target!(|body: &[u8]| check(body));

fn check(body: &[u8]) {
    let (first, one, all) = (first_header(body), identity(body), identities(body));
    if let Ok(all) = &all {
        assert_eq!(first.as_ref().ok(), all.first());
        assert_eq!(one.is_ok(), all.len() == 1);
    }
    if let Err(error) = &first {
        assert_eq!([one.as_ref().err(), all.as_ref().err()], [Some(error); 2]);
        assert!(error.to_string().is_ascii());
    }
    let reading = read(body);
    let Ok(one) = one else {
        return assert!(reading.entry.is_none());
    };
    assert_eq!(all.as_deref(), Ok(std::slice::from_ref(&one)));
    let options = KeyOptions::default();
    let (source, id) = (one.source(&options), one.message_id(&options));
    assert_eq!(source.split(':').count(), 6);
    assert!(!id.is_empty() && !id.contains(':'));
    assert!(!source.contains(char::is_control) && !id.contains(char::is_control));

    assert_same(&reading, &read(&[b"\xEF\xBB\xBF\r\n", body].concat()));
    assert_same(&reading, &read(&[body, b"\r\n"].concat()));
    assert!(
        identity(&[body, SECOND].concat()).is_err(),
        "two pass for one"
    );
}

fn read(body: &[u8]) -> Reading {
    read_body(&INBOX, &BASE64_STANDARD.encode(body))
}
