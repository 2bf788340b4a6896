//! The side effects of an operation on the people whom it names.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ControlError, ControlResult};

/// One effect of a change, with everybody whom it concerns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Consequence {
    /// The effect: `restriction-stays`, `restriction-begins`, `ban-ends`, `suspension-ends`, `leaver-returns` or
    /// `matched-by-name`. Later versions may add kinds.
    #[schemars(with = "String")]
    pub kind: ConsequenceKind,
    /// The entry of `warnings` that says it, if there is one.
    pub warning: Option<String>,
    /// The people, divided by what causes the effect. The smallest part comes first, since a mistake concerns few.
    pub cohorts: Vec<AffectedPeople>,
}

/// The effects that a change can have on a person, the gravest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConsequenceKind {
    /// The person leaves their last restricted group, and keeps the restriction.
    RestrictionStays,
    /// Somebody who had no restriction joins a restricted group.
    RestrictionBegins,
    /// A row without a username changes an existing person.
    MatchedByName,
    /// The account of somebody who has left is enabled.
    LeaverReturns,
}

impl ConsequenceKind {
    /// The words for it beside one person.
    pub fn phrase(self) -> &'static str {
        match self {
            Self::RestrictionStays => "the restriction stays",
            Self::RestrictionBegins => "a restriction begins",
            Self::LeaverReturns => "the account is enabled",
            Self::MatchedByName => "matched by name alone",
        }
    }
}

/// The people for whom an effect has the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cohort")]
pub struct AffectedPeople {
    /// The names of the restricted groups, or the reason of a suspension or a ban. `null` if there is no such text.
    pub label: Option<String>,
    /// Their addresses.
    pub people: Vec<String>,
}

impl Consequence {
    /// The consequence for these addresses, each with the label of its cohort. It has no warning yet. `None` if there are
    /// no addresses.
    pub fn new(
        kind: ConsequenceKind,
        people: impl IntoIterator<Item = (Option<String>, String)>,
    ) -> Option<Self> {
        let mut by_label: BTreeMap<Option<String>, Vec<String>> = BTreeMap::new();
        for (label, address) in people {
            by_label.entry(label).or_default().push(address);
        }
        let mut cohorts: Vec<AffectedPeople> =
            by_label.into_iter().map(|(label, people)| AffectedPeople { label, people }).collect();
        cohorts.sort_by_key(|cohort| cohort.people.len());
        (!cohorts.is_empty()).then_some(Self { kind, warning: None, cohorts })
    }

    /// The addresses of all cohorts.
    pub fn people(&self) -> impl Iterator<Item = &String> {
        self.cohorts.iter().flat_map(|cohort| &cohort.people)
    }
}

/// The warnings of these consequences.
pub fn warnings_of(consequences: &[Consequence]) -> Vec<String> {
    consequences.iter().filter_map(|consequence| consequence.warning.clone()).collect()
}

/// Refuses a change that has warnings, if its input asks for that.
pub fn check_warnings(stop_on_warning: bool, warnings: &[String]) -> ControlResult<()> {
    if !stop_on_warning || warnings.is_empty() {
        return Ok(());
    }
    Err(ControlError::refused(format!(
        "nothing was changed, because of a warning: {}. To go on anyway, turn off the option to stop on a warning",
        warnings.join("; and ")
    )))
}
