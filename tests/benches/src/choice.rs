//! What the names behind `--only` ask for.

use anyhow::{Context, Result};

pub(crate) const USUAL: &str = "usual";
pub(crate) const ALL: &str = "all";
pub(crate) const ORMS: &str = "orms";

pub(crate) struct Choice(pub(crate) Vec<String>);

impl Choice {
    pub(crate) fn names(&self, name: &str) -> bool {
        self.0.iter().any(|named| named == name)
    }

    /// Whether it is named, or belongs to a group that is. No name at all means the usual ones.
    pub(crate) fn wants(&self, name: &str, is_usual: bool) -> bool {
        let wants_usual = self.0.is_empty() || self.names(USUAL);
        self.names(name) || self.names(ALL) || (is_usual && wants_usual)
    }

    /// For something that needs another program. If that cannot be set up, the run goes on without it, unless it was named.
    pub(crate) fn if_available<T>(
        &self,
        name: &'static str,
        set_up: Result<T>,
    ) -> Result<Option<T>> {
        match set_up {
            Err(error) if !self.names(name) => {
                println!("{name} is left out: {error:#}");
                Ok(None)
            }
            set_up => set_up.map(Some).context(name),
        }
    }

    #[cfg(test)]
    pub(crate) fn of(names: &[&str]) -> Self {
        Self(names.iter().map(ToString::to_string).collect())
    }
}
