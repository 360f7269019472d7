//! Builds an inbox key from the header values that identify an interchange. By default, the
//! standard's name and up to ten header values are encoded into the key's two text columns, the
//! scope (`source`) and the id.
//!
//! The encoding must be unambiguous, because if two interchanges shared a key, the second would be
//! dropped as a duplicate. Inside a value, `:`, `/`, `%` and control characters are therefore
//! percent-encoded (`%` and two hexadecimal digits for each UTF-8 byte), so that `:` and `/` in a
//! key are always separators. Every scope has exactly six parts: the standard, the usage (such as
//! production or test), the sender's qualifier and id, and the receiver's qualifier and id.

use std::fmt::Write as _;

use crate::{Interchange, Party, Standard, Usage};

/// Options that control which header values are part of a key. By default, the key has the values
/// that the standards define as the identity, and the usage (such as production or test).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyOptions {
    /// Adds the date and time to the message id. Use this for partners whose control numbers
    /// restart (after 999999999, or every year) within the key's retention period. X12 RFI 723
    /// names the date and time as the way to tell such interchanges apart. A resend with a new date
    /// then counts as a new interchange.
    pub with_date_time: bool,
    /// Omits EDIFACT's internal routing ids (0008, 0042, 0014, 0046), although the standard counts
    /// them as part of the identity (note 2 on UNB). Use this for partners that resend an
    /// interchange with different routing. The risk is that new interchanges are dropped as
    /// duplicates if the partner's departments assign control numbers independently.
    pub ignore_internal_routing: bool,
}

impl Interchange {
    /// Returns the key's scope. A control number is unique only within its scope. An example of a
    /// scope is `x12:P:ZZ:ACMESUPPLY:01:123456789`, or for EDIFACT with internal routing,
    /// `edifact:P:ZZ:ACMESUPPLY/DEPT7:14:4012345000009/PLANT2`.
    ///
    /// Two interchanges that differ in standard, usage, sender or receiver never have the same
    /// scope, unless `options` ignore the difference.
    pub fn source(&self, options: &KeyOptions) -> String {
        let mut out = String::with_capacity(64);
        out.push_str(match self.standard() {
            Standard::X12 => "x12",
            Standard::Edifact => "edifact",
        });
        out.push(':');
        push_usage(&mut out, self.usage());
        push_party(&mut out, self.sender(), options);
        push_party(&mut out, self.receiver(), options);
        out
    }

    /// Returns the key's id, which is the control number, such as `000000905`.
    /// [`KeyOptions::with_date_time`] appends the date and time: `000000905:260105 0930`, or `417:`
    /// if the header has neither.
    pub fn message_id(&self, options: &KeyOptions) -> String {
        let mut out = String::with_capacity(24);
        push_escaped(&mut out, self.control());
        if options.with_date_time {
            out.push(':');
            push_escaped(&mut out, self.date_time().unwrap_or_default());
        }
        out
    }
}

/// Appends the usage code. An unknown code gets the prefix `?`, so that `Unknown('P')` differs from
/// production.
fn push_usage(out: &mut String, usage: Usage) {
    if let Usage::Unknown(_) = usage {
        out.push('?');
    }
    push_escaped(out, usage.code().encode_utf8(&mut [0; 4]));
}

fn push_party(out: &mut String, party: &Party, options: &KeyOptions) {
    out.push(':');
    push_escaped(out, party.qualifier());
    out.push(':');
    push_escaped(out, party.id());
    if options.ignore_internal_routing {
        return;
    }
    if party.internal().or(party.internal_sub()).is_some() {
        out.push('/');
        push_escaped(out, party.internal().unwrap_or_default());
    }
    if let Some(sub) = party.internal_sub() {
        out.push('/');
        push_escaped(out, sub);
    }
}

/// Appends a value, percent-encoding the key's separators and `%`. Control characters are encoded
/// too, because Postgres does not allow NUL in text, and a key should fit on one line.
fn push_escaped(out: &mut String, value: &str) {
    for c in value.chars() {
        if matches!(c, ':' | '/' | '%') || c.is_control() {
            for byte in c.encode_utf8(&mut [0; 4]).bytes() {
                // Writing to a String cannot fail.
                let _ = write!(out, "%{byte:02X}");
            }
        } else {
            out.push(c);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edifact(sender: Party, control: &str) -> Interchange {
        Interchange::edifact(sender, Party::new("14", "4012345000009"), "", control).unwrap()
    }

    #[test]
    fn separator_signs_inside_values_are_escaped() {
        let it = edifact(Party::new("ZZ", "A:B/C%"), "R:1\n");
        let options = KeyOptions::default();
        assert_eq!(
            it.source(&options),
            "edifact:P:ZZ:A%3AB%2FC%25:14:4012345000009"
        );
        assert_eq!(it.message_id(&options), "R%3A1%0A");
    }

    #[test]
    fn internal_routing_is_part_of_the_party_unless_ignored() {
        let routed = edifact(Party::new("ZZ", "ACME").with_internal("DEPT7", "X"), "1");
        let sub_only = edifact(Party::new("ZZ", "ACME").with_internal("", "X"), "1");
        let plain = edifact(Party::new("ZZ", "ACME"), "1");
        let full = KeyOptions::default();
        assert_eq!(
            routed.source(&full),
            "edifact:P:ZZ:ACME/DEPT7/X:14:4012345000009"
        );
        assert_eq!(
            sub_only.source(&full),
            "edifact:P:ZZ:ACME//X:14:4012345000009"
        );
        let ignoring = KeyOptions {
            ignore_internal_routing: true,
            ..full
        };
        assert_eq!(routed.source(&ignoring), plain.source(&full));
    }

    #[test]
    fn an_unknown_usage_code_is_not_taken_for_a_known_one() {
        let party = || Party::new("ZZ", "ACME");
        let source = |usage| {
            let it = Interchange::x12(party(), party(), usage, "1").unwrap();
            it.source(&KeyOptions::default())
        };
        assert_ne!(source(Usage::Unknown('P')), source(Usage::Production));
        assert_eq!(source(Usage::Unknown(':')), "x12:?%3A:ZZ:ACME:ZZ:ACME");
    }

    #[test]
    fn date_and_time_are_added_on_request_and_their_absence_stays_visible() {
        let dated = KeyOptions {
            with_date_time: true,
            ..KeyOptions::default()
        };
        let it = edifact(Party::new("ZZ", "ACME"), "417");
        assert_eq!(it.message_id(&dated), "417:");
        assert_eq!(
            it.with_date_time("260105", "0930").message_id(&dated),
            "417:260105 0930"
        );
    }
}
