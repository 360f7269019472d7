//! Makes a failing case small: fewer messages, and fewer kinds of faults.

use crate::case::Case;

const MESSAGES_MIN: u32 = 500;

/// `case` is always the smallest that has failed, so this may be cancelled at any time.
pub(crate) async fn shrink(case: &mut Case, mut fails: impl AsyncFnMut(&Case) -> bool) {
    'again: loop {
        for smaller in smaller(case) {
            if fails(&smaller).await {
                *case = smaller;
                continue 'again;
            }
        }
        return;
    }
}

/// The largest steps come first.
fn smaller(case: &Case) -> Vec<Case> {
    let counts = [case.messages / 20, case.messages / 3]
        .into_iter()
        .filter(|it| *it >= MESSAGES_MIN);
    let mut all: Vec<_> = counts
        .map(|messages| Case {
            messages,
            ..case.clone()
        })
        .collect();
    let mut size = case.faults.len();
    while size > 1 {
        size = size.div_ceil(2);
        for without in case.faults.chunks(size) {
            let mut smaller = case.clone();
            smaller.faults.retain(|it| !without.contains(it));
            all.push(smaller);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Fault;
    use crate::world::language::Language;

    #[tokio::test]
    async fn only_the_faults_that_a_failure_needs_are_left() {
        let faults = Fault::all(true);
        let mut case = Case {
            seed: 7,
            language: Language::Rust,
            messages: 100_000,
            faults,
            plant: None,
            pooler: None,
            sources: Vec::new(),
        };
        let needed = [Fault::Freeze, Fault::Prune];
        shrink(&mut case, async |it| {
            it.messages > 2000 && needed.iter().all(|fault| it.faults.contains(fault))
        })
        .await;
        assert_eq!(
            case.to_string(),
            "scripts/dev/torture storm --seed 7 --messages 5000 --only freeze,prune"
        );
    }
}
