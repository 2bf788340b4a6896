//! The consequences in a preview: a card that counts them, and their marks in the rows.

use std::collections::HashMap;

use askama::Template;
use stentor_admin::operations::people::sheet::{SheetPerson, SheetReport};
use stentor_admin::people_plan::{AffectedPeople, Consequence, ConsequenceKind};

use crate::humanize::{capital, number};
use crate::limits::COHORT_NAMED_MAX;
use crate::view::{PageLink, StatusTone, TableCell};

/// One line for each cohort of each consequence.
#[derive(Template)]
#[template(path = "consequences.html")]
pub(super) struct ConsequenceCard {
    lines: Vec<CohortLine>,
}

struct CohortLine {
    effect: TableCell,
    count: String,
    /// Each leads to the row of one person. If people are left out, the last link leads to the first of them.
    people: Vec<PageLink>,
}

/// The position of each person with a consequence among the card's people. Rows are sorted by it, so a cohort stays together.
pub(super) struct RowOrder<'a>(HashMap<&'a str, usize>);

impl<'a> RowOrder<'a> {
    pub(super) fn new(report: &'a SheetReport) -> Self {
        let mut positions = HashMap::new();
        for (position, address) in report.consequences.iter().flat_map(Consequence::people).enumerate() {
            positions.entry(address.as_str()).or_insert(position);
        }
        Self(positions)
    }

    /// People without a consequence come last.
    pub(super) fn position(&self, address: &str) -> usize {
        self.0.get(address).copied().unwrap_or(usize::MAX)
    }

    /// The name of the first row of a person with a consequence.
    pub(super) fn anchor(&self, address: &str) -> Option<String> {
        self.0.get(address).map(|position| format!("person-{position}"))
    }
}

fn tone(kind: ConsequenceKind) -> StatusTone {
    match kind {
        ConsequenceKind::RestrictionStays
        | ConsequenceKind::RestrictionBegins
        | ConsequenceKind::MatchedByName => StatusTone::Warn,
        ConsequenceKind::LeaverReturns => StatusTone::Plain,
    }
}

/// The cell with a person's consequences: the gravest as a badge, and the others below it.
pub(super) fn cell(person: &SheetPerson) -> TableCell {
    let Some((gravest, others)) = person.consequences.split_first() else { return TableCell::text("") };
    let others: Vec<String> = others.iter().map(|kind| capital(kind.phrase())).collect();
    TableCell::badge(capital(gravest.phrase()), tone(*gravest)).with_note(others.join(". "))
}

impl ConsequenceCard {
    /// `None` if the report has no consequences.
    pub(super) fn new(report: &SheetReport, order: &RowOrder<'_>) -> Option<Self> {
        let names: HashMap<&str, &str> = report
            .people()
            .filter_map(|person| Some((person.jid.as_str(), person.name.as_deref()?)))
            .collect();
        let link = |label: &str, address: &str| {
            PageLink::new(label, format!("#{}", order.anchor(address).unwrap_or_default()))
        };
        let mut lines = Vec::new();
        for Consequence { kind, cohorts, .. } in &report.consequences {
            for AffectedPeople { label, people } in cohorts {
                let named = people.iter().take(COHORT_NAMED_MAX);
                let mut links: Vec<PageLink> = named
                    .map(|address| link(names.get(address.as_str()).unwrap_or(&address.as_str()), address))
                    .collect();
                if let Some(next) = people.get(COHORT_NAMED_MAX) {
                    links.push(link(
                        &format!("and {} more", number((people.len() - COHORT_NAMED_MAX) as u64)),
                        next,
                    ));
                }
                let count = number(people.len() as u64);
                let count = match label {
                    None => count,
                    Some(groups) => format!("{count} in {groups}"),
                };
                let advice = if *kind == ConsequenceKind::MatchedByName {
                    "A new person with the same name needs a username."
                } else {
                    ""
                };
                let effect = TableCell::badge(capital(kind.phrase()), tone(*kind)).with_note(advice);
                lines.push(CohortLine { effect, count, people: links });
            }
        }
        (!lines.is_empty()).then_some(Self { lines })
    }
}
