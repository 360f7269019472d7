//! Splits a record that the Kinesis Producer Library has aggregated from several user records.
//!
//! The format is four magic bytes, a protobuf message, and the MD5 digest of that message.
//! <https://github.com/awslabs/amazon-kinesis-producer/blob/master/aggregation-format.md>

use md5::{Digest, Md5};

const MAGIC: [u8; 4] = [0xF3, 0x89, 0x9A, 0xC2];

/// Returns the partition key and the data of each user record (*part*), or `None` if the record is
/// not aggregated or is damaged. The caller then treats it as a single record, as AWS's own client
/// does.
pub(super) fn deaggregate(record: &[u8]) -> Option<Vec<(String, Vec<u8>)>> {
    let (message, digest) = record.strip_prefix(&MAGIC)?.split_last_chunk::<16>()?;
    if Md5::digest(message)[..] != digest[..] {
        return None;
    }
    // The message lists the partition keys (field 1) and the parts (field 3). Each part holds the
    // index of its key (field 1) and its data (field 3).
    let mut keys = Vec::new();
    let mut parts = Vec::new();
    for field in protobuf_fields(message)? {
        match field {
            (1, _, key) => keys.push(key),
            (3, _, part) => parts.push(part),
            _ => {}
        }
    }
    let mut deaggregated = Vec::with_capacity(parts.len());
    for part in parts {
        let mut key = None;
        let mut data = None;
        for field in protobuf_fields(part)? {
            match field {
                (1, index, _) => key = keys.get(usize::try_from(index).ok()?),
                (3, _, bytes) => data = Some(bytes),
                _ => {}
            }
        }
        deaggregated.push((String::from_utf8_lossy(key?).into_owned(), data?.to_vec()));
    }
    Some(deaggregated).filter(|parts| !parts.is_empty())
}

/// Parses a protobuf message into `(field number, integer, bytes)` tuples. The aggregation format
/// uses only two wire types. For a varint (0), the integer is the value and the bytes are empty.
/// For a length-delimited field (2), the integer is the length of the bytes.
fn protobuf_fields(mut message: &[u8]) -> Option<Vec<(u64, u64, &[u8])>> {
    let mut fields = Vec::new();
    while !message.is_empty() {
        let tag = read_varint(&mut message)?;
        let integer = read_varint(&mut message)?;
        let wire_type = tag & 7;
        let bytes = match wire_type {
            0 => &[],
            2 => message.split_off(..usize::try_from(integer).ok()?)?,
            _ => return None,
        };
        fields.push((tag >> 3, integer, bytes));
    }
    Some(fields)
}

/// Reads a protobuf varint from the start of `bytes`, and advances past it.
fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_testkit::source::pack;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn what_was_packed_comes_out(parts in vec((".{1,9}", vec(any::<u8>(), 0..300)), 1..200)) {
            let packed = pack(parts.iter().map(|(key, data)| (key.as_str(), data.as_slice())));
            prop_assert_eq!(deaggregate(&packed), Some(parts));
        }

        #[test]
        fn a_damaged_record_is_not_unpacked_in_part(at in 0..30_usize, cut in any::<bool>()) {
            let mut packed = pack([("a", &b"one"[..]), ("b", b"two")]);
            match cut {
                true => packed.truncate(at),
                false => packed[at] ^= 1,
            }
            prop_assert_eq!(deaggregate(&packed), None);
        }

        #[test]
        fn no_part_is_longer_than_its_record_whatever_the_lengths_say(message in vec(0..40_u8, 0..40)) {
            let record = [&MAGIC[..], &message, &Md5::digest(&message)].concat();
            for (_, data) in deaggregate(&record).unwrap_or_default() {
                prop_assert!(data.len() < message.len());
            }
        }
    }
}
