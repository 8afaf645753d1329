//! The operator's consent to a named finding for a named thing, written as `CODE:THING`.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::Code;

/// A finding that the operator accepts for one thing, such as `TOO_FEW_REPLICAS:orders`. A trailing `*` in the thing
/// matches any suffix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Acceptance {
    code: Code,
    thing: String,
}

/// Why a text is not an [`Acceptance`]. The message shows how to write one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidAcceptance(String);

impl Acceptance {
    /// The acceptance of `code` for a broker's id, a topic's name or the like.
    pub fn new(code: Code, thing: impl fmt::Display) -> Self {
        Self { code, thing: thing.to_string() }
    }

    /// The finding that it accepts.
    pub fn code(&self) -> Code {
        self.code
    }
}

impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.code.name(), self.thing)
    }
}

impl FromStr for Acceptance {
    type Err = InvalidAcceptance;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, thing) = text.split_once(':').unwrap_or((text, ""));
        let Some((code, kind)) = Code::ACCEPTABLE.into_iter().find(|(code, _)| code.name() == name) else {
            let names = Code::ACCEPTABLE.map(|(code, _)| code.name()).join(", ");
            return Err(InvalidAcceptance(format!("{name} can't be accepted; these can: {names}")));
        };
        if thing.is_empty() {
            let advice = format!("name what it is accepted for, as in {name}:{kind}, or {name}:* for all");
            return Err(InvalidAcceptance(advice));
        }
        Ok(Self::new(code, thing))
    }
}

impl TryFrom<String> for Acceptance {
    type Error = InvalidAcceptance;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Acceptance> for String {
    fn from(acceptance: Acceptance) -> Self {
        acceptance.to_string()
    }
}

/// All that the operator has accepted. The default is nothing. As text, the acceptances have commas between them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedFindings(BTreeSet<Acceptance>);

impl AcceptedFindings {
    /// Whether this acceptance is among them, either exactly or through a trailing `*`.
    pub fn includes(&self, Acceptance { code, thing }: &Acceptance) -> bool {
        self.0.iter().filter(|accepted| accepted.code == *code).any(|accepted| match accepted.thing.strip_suffix('*') {
            Some(prefix) => thing.starts_with(prefix),
            None => accepted.thing == *thing,
        })
    }

    /// [`Self::includes`] by code and thing.
    pub fn covers(&self, code: Code, thing: impl fmt::Display) -> bool {
        self.mentions(code) && self.includes(&Acceptance::new(code, thing))
    }

    /// Whether `code` is accepted for each of `things`. If there are none, it must be accepted for everything, with
    /// `*`.
    pub fn covers_each(&self, code: Code, things: impl IntoIterator<Item: fmt::Display>) -> bool {
        let mut things = things.into_iter().peekable();
        if self.covers_all(code) {
            return true;
        }
        things.peek().is_some() && things.all(|thing| self.covers(code, thing))
    }

    /// Whether `code` is accepted for everything.
    pub fn covers_all(&self, code: Code) -> bool {
        self.0.contains(&Acceptance::new(code, '*'))
    }

    /// Whether `code` is accepted for anything.
    pub fn mentions(&self, code: Code) -> bool {
        self.0.iter().any(|accepted| accepted.code == code)
    }

    /// All but those of `code`.
    #[must_use]
    pub fn without(&self, code: Code) -> Self {
        self.iter().filter(|accepted| accepted.code != code).cloned().collect()
    }

    /// The acceptances, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Acceptance> {
        self.0.iter()
    }
}

impl FromIterator<Acceptance> for AcceptedFindings {
    fn from_iter<I: IntoIterator<Item = Acceptance>>(all: I) -> Self {
        Self(all.into_iter().collect())
    }
}

impl Extend<Acceptance> for AcceptedFindings {
    fn extend<I: IntoIterator<Item = Acceptance>>(&mut self, more: I) {
        self.0.extend(more);
    }
}

impl FromStr for AcceptedFindings {
    type Err = InvalidAcceptance;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split_terminator(',').map(str::parse).collect()
    }
}
