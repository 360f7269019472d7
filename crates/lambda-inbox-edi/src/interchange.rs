//! The header values that identify an interchange.

use crate::text::PADDING;
use crate::{Excerpt, InvalidValue, Party, Standard};

/// The number of digits in ISA13, the control number. X12 defines it as data element I12 with the
/// format N0 9/9, which is an integer of exactly nine digits.
const ISA13_DIGITS: usize = 9;

/// Whether an interchange contains production or test data.
///
/// X12 stores this in ISA15, and EDIFACT in the test indicator (0035). In EDIFACT, an indicator
/// that is absent, empty or `0` means production, and any other value means test. EDIFACT syntax
/// version 4 defines the codes 1 to 5, each of which is a kind of test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Usage {
    /// Production data (`P`).
    Production,
    /// Test data (`T`).
    Test,
    /// Information (`I`), which only X12 has.
    Information,
    /// Any other X12 code, as written.
    Unknown(char),
}

impl Usage {
    pub(crate) fn from_isa15(code: char) -> Self {
        match code {
            'P' => Self::Production,
            'T' => Self::Test,
            'I' => Self::Information,
            other => Self::Unknown(other),
        }
    }

    pub(crate) fn from_0035(indicator: &str) -> Self {
        match indicator {
            "" | "0" => Self::Production,
            _ => Self::Test,
        }
    }

    /// Returns the code as it appears in ISA15. For EDIFACT, it is `P` or `T`.
    pub fn code(self) -> char {
        match self {
            Self::Production => 'P',
            Self::Test => 'T',
            Self::Information => 'I',
            Self::Unknown(code) => code,
        }
    }
}

/// The identity of one interchange, together with its header's date, time and test indicator.
///
/// Two values describe the same interchange if they have the same standard, sender, receiver, usage
/// and control number. [`Interchange::source`] and [`Interchange::message_id`] build a key from
/// these.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Interchange {
    standard: Standard,
    sender: Party,
    receiver: Party,
    usage: Usage,
    control: String,
    test_indicator: Option<String>,
    date_time: Option<String>,
}

impl Interchange {
    /// Creates the identity of an X12 interchange from header values that an EDI translator has
    /// already parsed. It has the same key as the raw interchange. `control` is normalized with
    /// [`x12_control_number`].
    ///
    /// # Errors
    /// [`InvalidValue::Empty`] if an id is blank, and [`InvalidValue::ControlNumber`] if `control`
    /// is invalid.
    pub fn x12(
        sender: Party,
        receiver: Party,
        usage: Usage,
        control: &str,
    ) -> Result<Self, InvalidValue> {
        require_not_blank("ISA06", sender.id())?;
        require_not_blank("ISA08", receiver.id())?;
        Ok(Self {
            standard: Standard::X12,
            sender,
            receiver,
            usage,
            control: x12_control_number(control)?,
            test_indicator: None,
            date_time: None,
        })
    }

    /// Creates the identity of an EDIFACT interchange from header values that an EDI translator has
    /// already parsed. `control` is alphanumeric, and is kept as written. `test_indicator` is
    /// element 0035, or empty if there is none.
    ///
    /// # Errors
    /// [`InvalidValue::Empty`] if an id or the control reference is blank.
    pub fn edifact(
        sender: Party,
        receiver: Party,
        test_indicator: &str,
        control: &str,
    ) -> Result<Self, InvalidValue> {
        require_not_blank("UNB 0004", sender.id())?;
        require_not_blank("UNB 0010", receiver.id())?;
        require_not_blank("UNB 0020", control)?;
        Ok(Self {
            standard: Standard::Edifact,
            sender,
            receiver,
            usage: Usage::from_0035(test_indicator),
            control: control.to_owned(),
            test_indicator: Some(test_indicator.to_owned()).filter(|code| !code.is_empty()),
            date_time: None,
        })
    }

    /// Adds the date and time in the header's own format. Both are trimmed, and joined with a
    /// space.
    #[must_use]
    pub fn with_date_time(self, date: &str, time: &str) -> Self {
        let both = format!("{} {}", date.trim_matches(' '), time.trim_matches(' '));
        let date_time = Some(both.trim_matches(' ').to_owned()).filter(|text| !text.is_empty());
        Self { date_time, ..self }
    }

    /// Returns the standard that the interchange is written in.
    pub fn standard(&self) -> Standard {
        self.standard
    }

    /// Returns the sender: X12 ISA05 and ISA06, or EDIFACT S002.
    pub fn sender(&self) -> &Party {
        &self.sender
    }

    /// Returns the receiver: X12 ISA07 and ISA08, or EDIFACT S003.
    pub fn receiver(&self) -> &Party {
        &self.receiver
    }

    /// Returns the control number: X12 ISA13 as nine digits, or EDIFACT 0020 as written.
    pub fn control(&self) -> &str {
        &self.control
    }

    /// Returns whether this is production or test data. In production, a consumer should reject
    /// everything except [`Usage::Production`].
    pub fn usage(&self) -> Usage {
        self.usage
    }

    /// Returns EDIFACT 0035 as written. It is `None` if the element is absent or empty, and for
    /// X12.
    pub fn test_indicator(&self) -> Option<&str> {
        self.test_indicator.as_deref()
    }

    /// Returns the date and time as written, such as `260105 0930`: X12 ISA09 and ISA10, or EDIFACT
    /// S004. Neither standard specifies a time zone.
    pub fn date_time(&self) -> Option<&str> {
        self.date_time.as_deref()
    }

    /// Removes trailing padding from the sender and receiver. The control reference is trimmed only
    /// if it is the last value on its line.
    pub(crate) fn unpadded(mut self, control_reference_ends_line: bool) -> Self {
        self.sender = self.sender.without_trailing(&PADDING);
        self.receiver = self.receiver.without_trailing(&PADDING);
        if control_reference_ends_line {
            self.control
                .truncate(self.control.trim_end_matches(PADDING).len());
        }
        self
    }
}

/// Normalizes an X12 interchange control number to the nine digits of ISA13.
///
/// An EDI translator passes ISA13 on as the number 905, while the raw interchange has `000000905`,
/// and both must produce the same key. Spaces around `written` are ignored. Do not use this
/// function for EDIFACT control references (0020), which are alphanumeric.
///
/// ```
/// assert_eq!(lambda_inbox_edi::x12_control_number("905")?, "000000905");
/// # Ok::<(), lambda_inbox_edi::InvalidValue>(())
/// ```
///
/// # Errors
/// [`InvalidValue::ControlNumber`] unless `written` has one to nine ASCII digits.
pub fn x12_control_number(written: &str) -> Result<String, InvalidValue> {
    let digits = written.trim_matches(PADDING);
    let valid =
        (1..=ISA13_DIGITS).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit());
    if !valid {
        return Err(InvalidValue::ControlNumber {
            written: Excerpt::of(written.as_bytes()),
        });
    }
    Ok(format!("{digits:0>ISA13_DIGITS$}"))
}

fn require_not_blank(name: &'static str, value: &str) -> Result<(), InvalidValue> {
    if value.trim().is_empty() {
        Err(InvalidValue::Empty { name })
    } else {
        Ok(())
    }
}
