//! Where a function is killed, and where its connection is cut.

use clap::ValueEnum;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Kill {
    BeforeTheClaim,
    AfterTheClaim,
    InTheHandler,
    BetweenEffectAndMark,
    AfterTheMark,
    Anywhere,
}

impl Kill {
    pub(super) const ALL: [Self; 6] = [
        Self::BetweenEffectAndMark,
        Self::AfterTheMark,
        Self::InTheHandler,
        Self::AfterTheClaim,
        Self::BeforeTheClaim,
        Self::Anywhere,
    ];
}

/// What a cut connection loses. Cuts and kills are counted by name, so no name may be in both.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum Cut {
    Claim,
    ReplyToAClaim,
    Mark,
    ReplyToAMark,
}

impl Cut {
    pub(super) const ALL: [Self; 4] = [
        Self::Claim,
        Self::ReplyToAClaim,
        Self::Mark,
        Self::ReplyToAMark,
    ];
}
