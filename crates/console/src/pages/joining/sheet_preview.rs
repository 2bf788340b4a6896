//! The changes of an imported spreadsheet, before and after they are made.

use std::collections::HashSet;

use askama::Template;
use stentor_admin::operations::people::sheet::{SheetNewcomer, SheetPerson, SheetReport};

use super::sheet_consequences::{self, ConsequenceCard, RowOrder};
use super::slips_link;
use crate::humanize::{count, number, sentence};
use crate::pages::SPREADSHEET;
use crate::request::{ConsoleRequest, FormValues};
use crate::view::{
    ConsolePage, NoticeBox, PageLink, PropertyCard, StatusTone, TableCard, TableCell, TableRow, address,
};

/// The button that sends the previewed form again, with the preview's code.
#[derive(Template)]
#[template(path = "sheet_apply.html")]
struct ApplyForm {
    hidden: Vec<(&'static str, String)>,
    /// True if the changes end somebody's access.
    is_dangerous: bool,
    back: String,
}

/// The page for a report. `values` are those of the form that has led to it.
pub(super) fn page(request: &ConsoleRequest, values: &FormValues, report: &SheetReport) -> ConsolePage {
    let back = address(SPREADSHEET, &[("host", &report.host)]);
    let mut page =
        ConsolePage::new(SPREADSHEET, if report.is_applied { "The list is imported" } else { "Preview" });
    page.back = Some(PageLink::new("Spreadsheet", &back));
    page.intro = format!("The people of {}.", report.host);
    if report.bad_rows > 0 {
        let text = format!(
            "Nothing was changed. Correct {}, and import the file again.",
            count(report.bad_rows, "row")
        );
        page.add(NoticeBox::new(StatusTone::Bad, text));
        page.add(bad_rows(report));
        return page;
    }
    page.add(match (report.has_changes(), report.is_applied) {
        (false, _) => NoticeBox::new(StatusTone::Good, "The file changes nothing."),
        (true, false) => {
            NoticeBox::new(StatusTone::Plain, "Nothing has changed yet. Check the changes below.")
        }
        (true, true) => NoticeBox::new(StatusTone::Good, "The changes below are made."),
    });
    let order = RowOrder::new(report);
    if let Some(card) = ConsequenceCard::new(report, &order) {
        page.add(card);
    }
    let warnings = other_warnings(report);
    if !warnings.rows.is_empty() {
        page.add(warnings);
    }
    page.add(sums(report));
    if report.is_applied && report.added.iter().any(|added| added.is_invited) {
        page.set_actions([slips_link(request, &report.host).map(PageLink::main)]);
    }
    if report.has_changes() && !report.is_applied {
        let mut hidden = Vec::from(
            ["file", "disable_missing", "enable_listed", "days"]
                .map(|name| (name, values.get(name).to_owned())),
        );
        hidden.push(("host", report.host.clone()));
        hidden.push(("apply", report.code.clone().unwrap_or_default()));
        hidden.push(("_proof", request.csrf_token.clone()));
        let is_dangerous = !report.disabled.is_empty() || !report.uninvited.is_empty();
        page.add(ApplyForm { hidden, is_dangerous, back });
    }
    for table in changes(report, &order) {
        if !table.rows.is_empty() {
            page.add(table);
        }
    }
    page
}

/// The warnings that the card of the consequences does not stand for.
fn other_warnings(report: &SheetReport) -> TableCard {
    let shown: HashSet<&String> =
        report.consequences.iter().flat_map(|consequence| &consequence.warning).collect();
    let mut table = TableCard::new("Warnings", &["Warning"], "");
    for warning in report.warnings.iter().filter(|warning| !shown.contains(warning)) {
        table.add(vec![TableCell::text(sentence(warning))], []);
    }
    table
}

fn bad_rows(report: &SheetReport) -> TableCard {
    let mut table = TableCard::new("Rows to correct", &["Line", "Problem"], "");
    for row in &report.bad {
        let line =
            TableCell::text(format!("Line {}", row.line)).with_note(row.jid.clone().unwrap_or_default());
        table.add(vec![line, TableCell::text(sentence(&row.problem))], []);
    }
    if report.bad_rows > report.bad.len() as u64 {
        table.remark = format!(
            "These are the first {} of {}.",
            number(report.bad.len() as u64),
            number(report.bad_rows)
        );
    }
    table
}

fn sums(report: &SheetReport) -> PropertyCard {
    let mut sums = vec![
        ("Added", report.added.len() as u64),
        ("Renamed", report.renamed.len() as u64),
        ("Moved", report.moved.len() as u64),
        ("Disabled", report.disabled.len() as u64),
    ];
    if !report.enabled.is_empty() {
        sums.push(("Enabled", report.enabled.len() as u64));
    }
    if !report.uninvited.is_empty() {
        sums.push(("Invitations deleted", report.uninvited.len() as u64));
    }
    sums.push(("Unchanged", report.unchanged));
    let facts = sums.into_iter().map(|(name, sum)| (name.to_owned(), TableCell::text(number(sum))));
    PropertyCard { title: String::new(), facts: facts.collect() }
}

fn person_cell(person: &SheetPerson) -> TableCell {
    match &person.name {
        Some(name) => TableCell::text(name).with_note(&person.jid),
        None => TableCell::text(&person.jid),
    }
}

/// Makes the tables of people. Those with consequences come first in each.
struct PeopleTables<'a> {
    order: &'a RowOrder<'a>,
    /// The anchors that a row has already.
    anchors: HashSet<String>,
}

impl PeopleTables<'_> {
    /// `rows` has each person with the cells of the `columns` after the first.
    fn table<'a>(
        &mut self,
        title: &str,
        columns: &[&str],
        rows: impl Iterator<Item = (&'a SheetPerson, Vec<TableCell>)>,
    ) -> TableCard {
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|(person, _)| self.order.position(&person.jid));
        let mut table = TableCard::new(title, columns, "");
        let has_consequences = rows.iter().any(|(person, _)| !person.consequences.is_empty());
        if has_consequences {
            table.columns.push("Consequence".to_owned());
        }
        for (person, mut cells) in rows {
            cells.insert(0, person_cell(person));
            if has_consequences {
                cells.push(sheet_consequences::cell(person));
            }
            let anchor = self.order.anchor(&person.jid).filter(|anchor| self.anchors.insert(anchor.clone()));
            table.rows.push(TableRow { anchor, cells, actions: Vec::new() });
        }
        table
    }

    fn list(&mut self, title: &str, people: &[SheetPerson]) -> TableCard {
        self.table(title, &["Person"], people.iter().map(|person| (person, Vec::new())))
    }
}

/// A table for each kind of change, the gravest first.
fn changes(report: &SheetReport, order: &RowOrder<'_>) -> [TableCard; 7] {
    let lines = |names: &[String]| TableCell::text(names.join("\n"));
    let mut groups = TableCard::new("New groups", &["Group"], "");
    for name in &report.new_groups {
        groups.add(vec![TableCell::text(name)], []);
    }
    let renamed = report.renamed.iter();
    let renamed = renamed
        .map(|rename| (&rename.person, vec![TableCell::text(rename.old_name.clone().unwrap_or_default())]));
    let added = report
        .added
        .iter()
        .map(|newcomer| (&newcomer.person, vec![lines(&newcomer.groups), access_cell(newcomer)]));
    let moved =
        report.moved.iter().map(|change| (&change.person, vec![lines(&change.leaves), lines(&change.joins)]));
    let mut tables = PeopleTables { order, anchors: HashSet::new() };
    // A link leads to the row that shows the most.
    let moved = tables.table("Moved", &["Person", "Leaves", "Joins"], moved);
    [
        tables.list("Disabled", &report.disabled),
        tables.list("Invitations deleted", &report.uninvited),
        tables.list("Enabled", &report.enabled),
        groups,
        tables.table("Renamed", &["Person", "Name before"], renamed),
        tables.table("Added", &["Person", "Groups", "Gets"], added),
        moved,
    ]
}

fn access_cell(newcomer: &SheetNewcomer) -> TableCell {
    let cell = TableCell::text(if newcomer.is_invited { "an invitation" } else { "an account" });
    cell.with_note(if newcomer.has_expired_link { "The earlier link has expired." } else { "" })
}
