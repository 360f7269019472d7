//! The language of the consumers, and how a consumer in Node or Python is set up.

use crate::faults::Fault;
use crate::name::name;
use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Rust,
    Node,
    Python,
}

impl Language {
    /// This language's twin of a consumer in Rust. `scripts/dev/torture` writes a starter with this name.
    pub(crate) fn program(self, in_rust: &str) -> String {
        match self {
            Self::Rust => in_rust.into(),
            Self::Node | Self::Python => format!("{in_rust}-{}", name(self)),
        }
    }

    /// The packages have no program that polls, and the storm has only Rust's older release.
    pub(crate) fn can_have(self, fault: Fault) -> bool {
        self == Self::Rust || !matches!(fault, Fault::Sigterm | Fault::OlderRelease)
    }
}

/// The form of the handler, and its connections. `Inbox` is `createInbox`, and `Own` is `exactlyOnce`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Setup {
    InboxPoolOfOne,
    InboxPoolOfTwo,
    OwnPoolOfOne,
    OwnPoolOfTwo,
    /// The handlers and the package's questions share one connection.
    OwnClient,
}

impl Setup {
    pub(crate) fn connections(self) -> u32 {
        match self {
            Self::InboxPoolOfOne | Self::OwnPoolOfOne | Self::OwnClient => 1,
            Self::InboxPoolOfTwo | Self::OwnPoolOfTwo => 2,
        }
    }
}
