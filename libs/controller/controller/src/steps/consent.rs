//! The program's consent to the takeover or the finalization.

use std::sync::Arc;

use parking_lot::Mutex;

use super::Step;
use crate::Stage;

/// The question before a stage.
#[derive(Debug)]
pub struct Confirmation {
    stage: Stage,
    notes: Vec<String>,
    consent: Consent,
    blocks_before: u64,
}

impl Confirmation {
    /// [`Stage::Takeover`], or [`Stage::Finalize`], which can't be undone.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// What the checks have shown, as lines for a person.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Lets the next call of `next_step` begin that stage, after it has repeated the checks. Another leader asks again.
    ///
    /// A [`Step::Blocked`] voids all earlier questions, answered or not, because an obstacle can last for hours and their notes may no
    /// longer be true. The question comes again once the checks pass.
    pub fn confirm(self) {
        let mut state = self.consent.0.lock();
        if state.blocks == self.blocks_before {
            state.confirmed = Some(self.stage);
        }
    }
}

/// What the program has confirmed since it was last blocked. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(super) struct Consent(Arc<Mutex<ConsentState>>);

#[derive(Debug, Default)]
struct ConsentState {
    confirmed: Option<Stage>,
    /// How many steps were [`Step::Blocked`].
    blocks: u64,
}

impl Consent {
    pub(super) fn ask(&self, stage: Stage, notes: Vec<String>) -> Confirmation {
        let blocks_before = self.0.lock().blocks;
        Confirmation { stage, notes, consent: self.clone(), blocks_before }
    }

    pub(super) fn covers(&self, stage: Stage) -> bool {
        self.0.lock().confirmed == Some(stage)
    }

    /// Takes note of a step that the program gets.
    pub(super) fn note(&self, step: &Step) {
        if matches!(step, Step::Blocked(_)) {
            let mut state = self.0.lock();
            state.confirmed = None;
            state.blocks += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Failure;

    fn blocked() -> Step {
        Step::Blocked(Failure::of(diagnostics::Failure::blocked("no")))
    }

    #[test]
    fn an_answer_covers_its_stage_unless_a_step_after_the_question_was_blocked() {
        let edit = || Step::Edit(Vec::new());
        for (case, before_question, before_answer, after_answer, is_covered) in [
            ("never blocked", edit(), edit(), edit(), true),
            ("blocked before the question", blocked(), edit(), edit(), true),
            ("blocked before the answer", edit(), blocked(), edit(), false),
            ("blocked after the answer", edit(), edit(), blocked(), false),
        ] {
            let consent = Consent::default();
            consent.note(&before_question);
            let question = consent.ask(Stage::Finalize, Vec::new());
            consent.note(&before_answer);
            question.confirm();
            consent.note(&after_answer);
            assert_eq!(consent.covers(Stage::Finalize), is_covered, "{case}");
            assert!(!consent.covers(Stage::Takeover), "{case}");
        }
    }
}
