//! The parts of a header that say who sent what to whom. Everything else in it is syntax.

use crate::text::PADDING;
use crate::{Excerpt, InvalidValue, Party, Standard};

/// Digits of ISA13 (X12 data element I12, N0 9/9).
const DIGITS: usize = 9;

/// What an interchange is for.
///
/// X12: ISA15. EDIFACT: 0035. If that is absent, empty or `0`, it means production; every other code means test
/// (the code list of syntax version 4 has 1 to 5, all kinds of test).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Usage {
    /// `P`.
    Production,
    /// `T`.
    Test,
    /// X12 `I`: for information.
    Information,
    /// X12: a code that is none of the above, as written.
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

    /// The code as ISA15 writes it; for EDIFACT `P` or `T`.
    pub fn code(self) -> char {
        match self {
            Self::Production => 'P',
            Self::Test => 'T',
            Self::Information => 'I',
            Self::Unknown(code) => code,
        }
    }
}

/// The identity of one interchange, and what else its header says.
///
/// Two values with equal standard, sender, receiver, usage and control number are the same
/// interchange; [`Interchange::source`] and [`Interchange::message_id`] make a key of that.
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
    /// The identity of an X12 interchange whose header a translator has read. It gives the same key as the raw
    /// text. `control` goes through [`x12_control_number`].
    ///
    /// # Errors
    /// [`InvalidValue::Empty`] for a blank id, [`InvalidValue::ControlNumber`].
    pub fn x12(
        sender: Party,
        receiver: Party,
        usage: Usage,
        control: &str,
    ) -> Result<Self, InvalidValue> {
        require("ISA06", sender.id())?;
        require("ISA08", receiver.id())?;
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

    /// The identity of an EDIFACT interchange whose header a translator has read. `control` is text and kept as
    /// written; `test_indicator` is 0035, empty for none.
    ///
    /// # Errors
    /// [`InvalidValue::Empty`] for a blank id or control reference.
    pub fn edifact(
        sender: Party,
        receiver: Party,
        test_indicator: &str,
        control: &str,
    ) -> Result<Self, InvalidValue> {
        require("UNB 0004", sender.id())?;
        require("UNB 0010", receiver.id())?;
        require("UNB 0020", control)?;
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

    /// Adds date and time as the header writes them, each trimmed, with one blank between.
    #[must_use]
    pub fn with_date_time(self, date: &str, time: &str) -> Self {
        let both = format!("{} {}", date.trim_matches(' '), time.trim_matches(' '));
        let date_time = Some(both.trim_matches(' ').to_owned()).filter(|text| !text.is_empty());
        Self { date_time, ..self }
    }

    /// The standard it is written in.
    pub fn standard(&self) -> Standard {
        self.standard
    }

    /// ISA05 and ISA06; S002.
    pub fn sender(&self) -> &Party {
        &self.sender
    }

    /// ISA07 and ISA08; S003.
    pub fn receiver(&self) -> &Party {
        &self.receiver
    }

    /// ISA13 as nine digits; 0020 as written.
    pub fn control(&self) -> &str {
        &self.control
    }

    /// What it is for. A production consumer refuses whatever is not [`Usage::Production`].
    pub fn usage(&self) -> Usage {
        self.usage
    }

    /// EDIFACT 0035 as written; `None` if absent or empty, and for X12.
    pub fn test_indicator(&self) -> Option<&str> {
        self.test_indicator.as_deref()
    }

    /// ISA09 and ISA10; S004. As written, such as `260105 0930`: neither standard states a zone.
    pub fn date_time(&self) -> Option<&str> {
        self.date_time.as_deref()
    }

    /// Removes the parties' padding, and that of the control reference if it ends a line.
    pub(crate) fn unpadded(mut self, control_ends_line: bool) -> Self {
        self.sender = self.sender.without(&PADDING);
        self.receiver = self.receiver.without(&PADDING);
        if control_ends_line {
            self.control
                .truncate(self.control.trim_end_matches(PADDING).len());
        }
        self
    }
}

/// The nine-digit form of an X12 interchange control number, as ISA13 writes it.
///
/// A translator passes ISA13 on as the number 905, but the raw text says `000000905`, and both must give the same
/// key. Blanks around `written` are ignored. EDIFACT references (0020) are text and must not go through here.
///
/// ```
/// assert_eq!(lambda_inbox_edi::x12_control_number("905")?, "000000905");
/// # Ok::<(), lambda_inbox_edi::InvalidValue>(())
/// ```
///
/// # Errors
/// [`InvalidValue::ControlNumber`] if it is not one to nine ASCII digits.
pub fn x12_control_number(written: &str) -> Result<String, InvalidValue> {
    let digits = written.trim_matches(PADDING);
    let valid = (1..=DIGITS).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit());
    if !valid {
        return Err(InvalidValue::ControlNumber {
            written: Excerpt::of(written.as_bytes()),
        });
    }
    Ok(format!("{digits:0>DIGITS$}"))
}

fn require(name: &'static str, value: &str) -> Result<(), InvalidValue> {
    if value.trim().is_empty() {
        Err(InvalidValue::Empty { name })
    } else {
        Ok(())
    }
}
