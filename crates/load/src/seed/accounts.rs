//! The accounts of a data set, with their rosters and archives.

use std::io::{self, Write};

use super::backup::{SeedBackupWriter, SeedMessage, SeedOwner};
use super::{SeedPlan, credentials};

const MUTUAL: &str = r#"{"v":1,"subscription":"both","listed":true}"#;
/// The number of people with whom the large account has chatted.
const LARGE_PARTNERS: u32 = 100;

pub(super) fn write(plan: &SeedPlan, backup: &mut SeedBackupWriter<impl Write>) -> io::Result<()> {
    let options = plan.options;
    let keys = credentials::record(&options.password, &options.keys)?;
    if let Some(messages) = options.large {
        let jid = format!("large@{}", options.domain);
        let partners: Vec<_> = (0..LARGE_PARTNERS).map(|number| plan.account(number)).collect();
        backup.write_record(SeedOwner('u', &jid), "account", "credentials", &keys)?;
        backup.write_archive(SeedOwner('u', &jid), conversations(plan, &jid, &partners, messages))?;
    }
    for number in 0..options.accounts {
        let jid = plan.account(number);
        let owner = SeedOwner('u', &jid);
        backup.write_record(owner, "account", "credentials", &keys)?;
        if options.format_level >= super::rooms::AUTHORS_LEVEL {
            for room in super::rooms::written_by(plan, number) {
                backup.write_record(owner, "written", &room, "{}")?;
            }
        }
        if number < plan.active_accounts() {
            let mut contacts = contacts(plan, number);
            contacts.iter().try_for_each(|contact| backup.write_record(owner, "roster", contact, MUTUAL))?;
            if contacts.is_empty() {
                contacts.push(plan.account(number + 1));
            }
            backup.write_archive(owner, conversations(plan, &jid, &contacts, options.messages))?;
        }
        backup.progress("accounts", number, options.accounts);
    }
    Ok(())
}

/// The other accounts of the account's mesh.
fn contacts(plan: &SeedPlan, number: u32) -> Vec<String> {
    let size = plan.options.contacts + 1;
    let first = number - number % size;
    let mesh = first..first.saturating_add(size).min(plan.active_accounts());
    mesh.filter(|other| *other != number).map(|other| plan.account(other)).collect()
}

/// A message from each partner in turn, and the reply to it.
fn conversations(
    plan: &SeedPlan,
    own: &str,
    partners: &[String],
    count: u32,
) -> impl Iterator<Item = SeedMessage> {
    let partners = partners.iter().flat_map(|partner| [partner, partner]).cycle();
    plan.messages(count).zip(partners).map(move |((n, at, text), partner)| {
        let (direction, from, to) = match n % 2 {
            0 => ("way='in' to='any'", partner.as_str(), own),
            _ => ("way='out'", own, partner.as_str()),
        };
        let message = format!(
            "<message to='{to}' from='{from}/phone' type='chat' id='seed-{n}'><body>{text}</body></message>"
        );
        SeedMessage { at, contact: partner.clone(), direction: direction.to_owned(), message }
    })
}
