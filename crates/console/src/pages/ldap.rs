//! The domains that are synced from an LDAP directory, and the report of one sync.

use stentor_admin::operations::people::ldap::{self, LdapSyncReport};
use stentor_admin::{ControlErrorKind, Operation, OperationResult};

use super::LDAP;
use crate::humanize::{number, rounded, sentence};
use crate::request::{ConsoleRequest, parse_required};
use crate::view::{ConsolePage, NoticeBox, PropertyCard, StatusTone, TableCard, TableCell};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let mut table =
        TableCard::new("", &["Domain", "State", "People", "Last sync"], "No domain uses an LDAP directory.");
    for domain in request.domains().await {
        if !request.may_see_accounts_of(&domain) {
            continue;
        }
        let values = [("domain", domain.as_str())];
        let input = ldap::ShowLdapStatus { domain: parse_required("domain", &domain)? };
        let mut details = None;
        let [state, people, ended] = match request.call(&input).await {
            Ok(report) => {
                details = request.action("Details", &ldap::ShowLdapStatus::METADATA, &values);
                [state(&report), TableCell::text(number(report.people)), TableCell::time(&report.ended)]
            }
            Err(error) if error.is_permanent => continue,
            Err(error) if error.kind == ControlErrorKind::NotFound => {
                [TableCell::badge("No sync yet", StatusTone::Plain), TableCell::text(""), TableCell::text("")]
            }
            Err(error) => return Err(error),
        };
        let sync = request.action("Sync now", &ldap::SyncLdap::METADATA, &values);
        table.add(vec![TableCell::text(&domain), state, people, ended], [details, sync]);
    }
    let mut page = ConsolePage::new(LDAP, "LDAP");
    page.intro = "Domains whose accounts and groups are synced from an LDAP directory.".to_owned();
    page.add(table);
    Ok(page)
}

fn state(report: &LdapSyncReport) -> TableCell {
    match (&report.error, report.problems.count) {
        (Some(why), _) => TableCell::badge("Fails", StatusTone::Bad).with_note(sentence(why)),
        (None, 0) if !report.warnings.is_empty() => TableCell::badge("Has warnings", StatusTone::Warn),
        (None, 0) => TableCell::badge("Works", StatusTone::Good),
        (None, count) => TableCell::badge(format!("{} left out", number(count)), StatusTone::Warn),
    }
}

/// Adds the report of a sync to a page.
pub(crate) fn add_report(page: &mut ConsolePage, report: &LdapSyncReport) {
    if let Some(why) = &report.error {
        page.add(NoticeBox::new(StatusTone::Bad, sentence(why)));
    }
    for warning in &report.warnings {
        page.add(NoticeBox::new(StatusTone::Warn, sentence(warning)));
    }
    let seconds = rounded(report.milliseconds as f64 / 1_000.0);
    let mut facts = vec![
        ("Ended".to_owned(), TableCell::time(&report.ended)),
        ("Duration".to_owned(), TableCell::text(format!("{seconds} s"))),
    ];
    if let Some(server) = &report.server {
        facts.push(("Server".to_owned(), TableCell::text(server)));
        facts.push(("People in the directory".to_owned(), TableCell::text(number(report.people))));
    }
    page.add(PropertyCard { title: String::new(), facts });
    for (title, names) in [
        ("Left out", &report.problems),
        ("Not known whether they are disabled", &report.unconfirmed),
        ("New accounts", &report.created),
        ("Accounts linked to the directory", &report.linked),
        ("Enabled accounts", &report.enabled),
        ("Disabled accounts", &report.disabled),
        ("New or changed groups", &report.groups_changed),
        ("Groups that the directory no longer has", &report.groups_removed),
        ("Groups in the directory", &report.groups),
    ] {
        if names.count == 0 {
            continue;
        }
        let mut table = TableCard::new(&format!("{title}: {}", number(names.count)), &[title], "");
        for name in &names.first {
            table.add(vec![TableCell::text(name)], []);
        }
        let others = names.count.saturating_sub(names.first.len() as u64);
        if others > 0 {
            table.remark = format!("And {} more.", number(others));
        }
        page.add(table);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_shows_the_error_and_only_the_lists_with_names() {
        let mut report = LdapSyncReport {
            error: Some("the search was cut short".to_owned()),
            ..LdapSyncReport::default()
        };
        report.created.count = 101;
        report.created.first = vec!["anna@example.org".to_owned()];
        let mut page = ConsolePage::default();
        add_report(&mut page, &report);
        let html: String = page.blocks.iter().map(ToString::to_string).collect();
        for expected in [
            "notice bad",
            "The search was cut short.",
            "New accounts: 101",
            "anna@example.org",
            "And 100 more.",
        ] {
            assert!(html.contains(expected), "{expected}: {html}");
        }
        assert!(!html.contains("Disabled accounts"), "{html}");
    }
}
