//! The crate `lambda-inbox-edi`.

use lambda_inbox_edi::{
    EdiError, Excerpt, Interchange, KeyOptions, Party, Standard, Usage, first_header, identities,
    identity, line_end_blind, scan, x12_control_number,
};

pub const X12: &str = "ISA*00*          *00*          *ZZ*TEAHOUSE       *01*CORNERSHOP     *260302*0815*U*00401*000000052*0*P*>~IEA*0*000000052~";
pub const EDIFACT: &str =
    "UNB+UNOC:4+TEAHOUSE:ZZ:DESK:TWO+CORNERSHOP:14+20260302:0815+52'UNZ+0+52'";

#[test]
fn an_x12_interchange_is_read_or_made() {
    let read: Interchange = lambda_inbox::edi::identity(X12.as_bytes()).unwrap();
    let made = Interchange::x12(
        Party::new("ZZ", "TEAHOUSE"),
        Party::new("01", "CORNERSHOP"),
        Usage::Production,
        "52",
    );
    assert_eq!(read, made.unwrap().with_date_time("260302", "0815"));
    assert_eq!(
        (read.standard(), read.usage().code(), read.control()),
        (Standard::X12, 'P', "000000052")
    );
    assert_eq!(
        (read.receiver().qualifier(), read.receiver().id()),
        ("01", "CORNERSHOP")
    );
    assert!(read.date_time().is_some());
    assert_eq!(x12_control_number("52").unwrap(), "000000052");
}

#[test]
fn an_edifact_interchange_is_read_or_made() {
    let read = identity(EDIFACT.as_bytes()).unwrap();
    assert_eq!(
        read.sender(),
        &Party::new("ZZ", "TEAHOUSE").with_internal("DESK", "TWO")
    );
    assert_eq!(
        (read.sender().internal(), read.sender().internal_sub()),
        (Some("DESK"), Some("TWO"))
    );
    let options = KeyOptions {
        with_date_time: false,
        ignore_internal_routing: true,
    };
    assert_eq!(read.source(&options), "edifact:P:ZZ:TEAHOUSE:14:CORNERSHOP");
    assert_eq!(read.message_id(&options), "52");
    let made =
        Interchange::edifact(read.sender().clone(), read.receiver().clone(), "1", "52").unwrap();
    assert_eq!(
        (made.usage(), made.test_indicator()),
        (Usage::Test, Some("1"))
    );
}

#[test]
fn two_interchanges_do_not_pass_for_one() {
    let two = EDIFACT.repeat(2).into_bytes();
    assert!(matches!(
        scan::identity(&two),
        Err(EdiError::SeveralInterchanges { .. })
    ));
    assert_eq!(
        identities(&two).unwrap(),
        vec![first_header(&two).unwrap(); 2]
    );
    assert_eq!(
        scan::identities(&two).unwrap()[0],
        scan::first_header(&two).unwrap()
    );
    let _: usize = Excerpt::BYTES_MAX;
}

#[test]
fn line_ends_do_not_count() {
    let mut seen = Vec::new();
    line_end_blind(X12.replace('~', "~\r\n").as_bytes(), |part| {
        seen.extend_from_slice(part)
    });
    assert_eq!(seen, X12.as_bytes());
}
