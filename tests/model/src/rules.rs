//! When each step can happen, and what it changes.

use crate::state::{Age, Claim, Row, State, Work};
use crate::step::{Copies, Step};

/// A fault that is put into the rules, to see that the model finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A delivery counts as a success once it has the proof.
    AcknowledgeBeforeCommit,
    /// The handler's `Ok` is believed.
    NoProofBeforeCommit,
    /// A delivery counts as a success once its COMMIT has returned, even if that did not wait for the disk.
    OwnCommitReportedBeforeFlush,
    /// A delivery counts as a success once it has found the key.
    DuplicateReportedWithoutFlush,
    /// A delivery flushes on a new connection after a power loss, and does not read the key again.
    ConfirmWithoutReading,
    /// A transaction that has published commits without waiting for the disk.
    OutboxRowSentBeforeFlush,
    /// The prune does not wait for the grace.
    KeysPrunedTooEarly,
    /// The relay marks a row as soon as it has the lock.
    OutboxRowMarkedBeforeSent,
    /// The redrive makes its two calls in the other order.
    RedriveDeletesBeforeSending,
    /// The redrive deletes a letter once it has found the key.
    RedriveDeletesWithoutFlush,
}

impl State {
    /// The state after `step`; `None` if the step cannot happen now.
    pub fn after(mut self, step: Step, mutant: Option<Mutant>) -> Option<Self> {
        match (mutant, step) {
            (Some(Mutant::AcknowledgeBeforeCommit), Step::Prove) => {
                self.apply(step)?;
                self.apply(Step::CrashInClaim)?;
                self.succeeded += 1;
            }
            (Some(Mutant::NoProofBeforeCommit), Step::Prove) => {
                let claim = self.claim.as_mut()?;
                claim.is_proven = claim.work != Work::Nothing;
            }
            (Some(Mutant::OwnCommitReportedBeforeFlush), Step::CommitWithoutFlush)
            | (Some(Mutant::DuplicateReportedWithoutFlush), Step::FindKey) => {
                let waiting = self.waiting;
                self.apply(step)?;
                self.succeeded += self.waiting - waiting;
                self.waiting = waiting;
            }
            (Some(Mutant::ConfirmWithoutReading), Step::PowerLoss) => {
                let waiting = std::mem::take(&mut self.waiting);
                self.apply(step)?;
                self.waiting = waiting;
            }
            (Some(Mutant::OutboxRowSentBeforeFlush), Step::CommitWithoutFlush) => {
                self.commit_without_flush()?;
            }
            (Some(Mutant::KeysPrunedTooEarly), Step::Prune) => {
                self.key.take_if(|age| *age != Age::Young)?;
            }
            (Some(Mutant::OutboxRowMarkedBeforeSent), Step::Mark) => {
                self.move_row(&[Row::Locked], Row::Marked)?;
            }
            (Some(Mutant::RedriveDeletesBeforeSending), Step::DeleteLetter) => {
                take(&mut self.is_dead, Copies::Last)?;
                self.half_redriven += 1;
            }
            (Some(Mutant::RedriveDeletesBeforeSending), Step::SendBack(_) | Step::RedriveDies) => {
                one_less(&mut self.half_redriven)?;
                self.is_visible |= step != Step::RedriveDies;
            }
            (Some(Mutant::RedriveDeletesWithoutFlush), Step::LookUp) => {
                let unflushed = self.unflushed;
                self.apply(step)?;
                self.unflushed = unflushed;
            }
            _ => self.apply(step)?,
        }
        Some(self)
    }

    fn apply(&mut self, step: Step) -> Option<()> {
        match step {
            Step::Send => (self.is_visible, self.was_sent) = (true, true),
            Step::Receive(copies) => {
                shift(&mut self.is_visible, &mut self.is_hidden, copies)?;
                self.running += 1;
                self.is_protected &= self.key == Some(Age::Young);
            }
            Step::Show(copies) => shift(&mut self.is_hidden, &mut self.is_visible, copies)?,
            Step::Delete(copies) => {
                only_if(self.was_reported)?;
                take(&mut self.is_hidden, copies)?;
            }
            Step::DeadLetter(copies) => {
                shift(&mut self.is_visible, &mut self.is_dead, copies)?;
                self.was_dead = true;
            }
            Step::DropCopy => {
                only_if(self.was_reported || self.was_found)?;
                take(&mut self.is_visible, Copies::Last)?;
            }

            Step::Claim => {
                one_less(&mut self.running)?;
                self.begin(false)?;
            }
            Step::ClaimAsStray => {
                only_if(self.has_strays)?;
                self.begin(true)?;
            }
            Step::FindKey => {
                only_if(self.key.is_some())?;
                one_less(&mut self.running)?;
                self.waiting += 1;
            }
            Step::Handle => self.work(&[Work::Nothing], Work::Effect)?,
            Step::Publish => self.work(&[Work::Effect], Work::EffectAndOutbox)?,
            Step::Break => self.work(&[Work::Effect, Work::EffectAndOutbox], Work::Broken)?,
            Step::Prove => {
                let claim = self.claim.as_mut()?;
                only_if(matches!(claim.work, Work::Effect | Work::EffectAndOutbox))?;
                claim.is_proven = true;
            }
            Step::Commit => self.succeeded += u32::from(!self.commit()?.is_stray),
            Step::CommitWithoutReply => self.running += u32::from(!self.commit()?.is_stray),
            Step::RollBack => self.running += u32::from(!self.claim.take()?.is_stray),

            Step::CommitWithoutFlush => {
                only_if(self.claim?.work != Work::EffectAndOutbox)?;
                self.commit_without_flush()?;
            }
            Step::Flush => {
                one_less(&mut self.waiting)?;
                self.unflushed = None;
                self.succeeded += 1;
            }
            Step::MissFlush => {
                one_less(&mut self.waiting)?;
                self.running += 1;
            }
            Step::Confirm => {
                self.apply(Step::FindKey)?;
                self.apply(Step::Flush)?;
            }
            Step::WriteLog => self.unflushed = None,
            Step::PowerLoss => self.lose_power(),

            Step::ReportDone => {
                one_less(&mut self.succeeded)?;
                self.was_reported = true;
            }
            Step::ReportFailed => {
                one_less(&mut self.running)?;
                self.has_strays = true;
            }
            Step::CrashInClaim => {
                self.claim.as_mut().filter(|it| !it.is_stray)?.is_stray = true;
                self.has_strays = true;
            }
            Step::CrashAfterSuccess => one_less(&mut self.succeeded)?,
            Step::StraysEnd => {
                only_if(self.claim.is_none_or(|it| !it.is_stray))?;
                self.has_strays = false;
            }

            Step::RetentionEnds => {
                // The server writes its log within a second, and the retention is much longer.
                only_if(self.effects > 0 && self.unflushed.is_none())?;
                if self.key == Some(Age::Young) {
                    self.key = Some(Age::InGrace);
                }
            }
            Step::GraceEnds => {
                // What began within the retention has ended.
                let has_ended = self.running + self.waiting == 0 && !self.has_strays;
                only_if(!self.is_protected || has_ended)?;
                only_if(self.key == Some(Age::InGrace))?;
                self.key = Some(Age::Old);
            }
            Step::Prune => {
                self.key.take_if(|age| *age == Age::Old)?;
            }

            Step::LookUp => {
                only_if(self.is_dead && self.key.is_some())?;
                self.unflushed = None;
                self.was_found = true;
            }
            Step::DeleteBooked(copies) => {
                only_if(self.was_found)?;
                take(&mut self.is_dead, copies)?;
            }
            Step::SendBack(copies) => {
                shift(&mut self.is_dead, &mut self.is_visible, copies)?;
                self.half_redriven += 1;
            }
            Step::SendBackLate => {
                only_if(self.was_dead)?;
                self.is_visible = true;
            }
            Step::DeleteLetter => one_less(&mut self.half_redriven)?,
            Step::RedriveDies => {
                one_less(&mut self.half_redriven)?;
                self.is_dead = true;
            }

            Step::Lock => {
                self.move_row(&[Row::Waiting], Row::Locked)?;
                self.was_read = true;
            }
            Step::Relay => {
                self.move_row(&[Row::Locked], Row::Accepted)?;
                self.was_published = true;
            }
            Step::RelayWithoutReply => {
                only_if(self.was_read)?;
                self.was_published = true;
            }
            Step::Mark => self.move_row(&[Row::Accepted], Row::Marked)?,
            Step::Unlock => self.move_row(&[Row::Locked, Row::Accepted], Row::Waiting)?,
            Step::Park => self.move_row(&[Row::Locked], Row::Parked)?,
            Step::Unpark => self.move_row(&[Row::Parked], Row::Waiting)?,
        }
        Some(())
    }

    fn begin(&mut self, is_stray: bool) -> Option<()> {
        only_if(self.key.is_none() && self.claim.is_none())?;
        self.claim = Some(Claim {
            work: Work::Nothing,
            is_proven: false,
            is_stray,
        });
        Some(())
    }

    /// Proof and COMMIT are one query, so the handler can do nothing between them.
    fn work(&mut self, from: &[Work], to: Work) -> Option<()> {
        let claim = self.claim.as_mut()?;
        (!claim.is_proven && from.contains(&claim.work)).then(|| claim.work = to)
    }

    /// The COMMIT of a broken transaction stores nothing, and is no error.
    fn commit(&mut self) -> Option<Claim> {
        let claim = self.claim.take_if(|it| it.is_proven)?;
        if claim.work != Work::Broken {
            self.key = Some(Age::Young);
            self.effects += 1;
            self.was_doubled |= self.is_protected;
            self.is_protected = true;
        }
        if claim.work == Work::EffectAndOutbox {
            self.outbox = Some(Row::Waiting);
        }
        Some(claim)
    }

    fn commit_without_flush(&mut self) -> Option<()> {
        let claim = self.commit()?;
        self.unflushed = (claim.work != Work::Broken).then_some(claim.work);
        self.waiting += u32::from(!claim.is_stray);
        Some(())
    }

    fn lose_power(&mut self) {
        _ = self.apply(Step::RollBack);
        _ = self.apply(Step::Unlock);
        self.running += std::mem::take(&mut self.waiting);
        let Some(work) = self.unflushed.take() else {
            return;
        };
        self.key = None;
        self.effects -= 1;
        self.is_protected = false;
        if work == Work::EffectAndOutbox {
            self.outbox = None;
        }
    }

    fn move_row(&mut self, from: &[Row], to: Row) -> Option<()> {
        from.contains(&self.outbox?).then(|| self.outbox = Some(to))
    }
}

fn only_if(condition: bool) -> Option<()> {
    condition.then_some(())
}

fn one_less(count: &mut u32) -> Option<()> {
    (*count > 0).then(|| *count -= 1)
}

fn take(place: &mut bool, copies: Copies) -> Option<()> {
    place.then(|| *place = copies == Copies::More)
}

fn shift(from: &mut bool, to: &mut bool, copies: Copies) -> Option<()> {
    take(from, copies).map(|()| *to = true)
}
