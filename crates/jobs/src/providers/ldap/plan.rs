//! Decides what an account needs, and how much of that one round may do.

use stentor_logins::ldap::Listed;
use stentor_xmpp::BareJid;

use super::limits::DISABLED_ANYWAY;
use crate::providers::ExternalState;

/// What an account needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Create,
    /// It exists, but is not yet known as this person's, or does not know of a new password.
    Link,
    /// It has another id, and an operator says that the person is the same.
    Relink,
    Enable,
    Disable(Cause),
}

/// Why an account is disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Disabled,
    Missing,
    OtherPerson,
}

impl Cause {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Disabled => "disabled in the directory",
            Self::Missing => "no longer in the directory",
            Self::OtherPerson => "the directory has given the name to another person",
        }
    }
}

/// The change that an account needs. An account that never came from a provider may be missing in the directory.
pub(super) fn decide(listed: Option<&Listed>, account: Option<&ExternalState>) -> Option<Change> {
    let Some(account) = account else {
        return matches!(listed, Some(Listed::Enabled { .. })).then_some(Change::Create);
    };
    let disable = |cause| (!account.is_disabled).then_some(Change::Disable(cause));
    match listed {
        Some(Listed::Enabled { person, .. }) if account.is_of_another(person) => disable(Cause::OtherPerson),
        Some(Listed::Enabled { .. }) if account.is_suspended => Some(Change::Enable),
        Some(Listed::Enabled { person, .. }) => {
            (!account.is_linked_to(person) || account.lags_behind(person)).then_some(Change::Link)
        }
        Some(Listed::Disabled) => disable(Cause::Disabled),
        None if account.is_external => disable(Cause::Missing),
        None | Some(Listed::Unclear(_)) => None,
    }
}

/// The changes of a round.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) changes: Vec<(BareJid, Change)>,
    /// The accounts that are enabled before the round.
    pub(super) enabled: usize,
}

impl Plan {
    /// Holds back a plan that disables too many, and says why. A wrong filter or lost rights make a listing that looks
    /// whole. People whom the directory itself calls disabled stay in the plan, unless they alone are too many.
    pub(super) fn guard(&mut self, percent_max: u64) -> Result<(), String> {
        let (allowed, enabled) =
            (DISABLED_ANYWAY.max(self.enabled * percent_max as usize / 100), self.enabled);
        let disabled = self.changes.iter().filter(|(_, change)| matches!(change, Change::Disable(_))).count();
        if disabled <= allowed {
            return Ok(());
        }
        self.changes.retain(|(_, change)| *change == Change::Disable(Cause::Disabled));
        if self.changes.len() > allowed {
            self.changes.clear();
        }
        Err(format!(
            "the listing would disable {disabled} of {enabled} accounts, and disable_percent_max allows {allowed}; \
             `stentor ldap sync` shows them with --dry-run, and disables them with --force"
        ))
    }
}

#[cfg(test)]
mod tests {
    use stentor_entities::user::External;
    use stentor_logins::Person;

    use super::*;

    #[test]
    fn accounts_follow_the_directory() {
        let person = |id: &str| {
            let person = Person { id: Some(id.to_owned()), issuer: "ldap".to_owned(), ..Person::default() };
            Some(Listed::Enabled { person, dn: String::new(), primary_group: None })
        };
        let account = |words: &str| {
            let (mut person, issuer) =
                (External::default(), if words.contains("jwt") { "jwt" } else { "ldap" });
            person.id = words.contains('1').then(|| "1".to_owned());
            person.issuer = (!words.contains("old")).then(|| issuer.to_owned());
            ExternalState {
                is_external: !words.contains("local"),
                person,
                is_level_3: !words.contains("before"),
                is_disabled: words.contains("banned") || words.contains("suspended"),
                is_suspended: words.contains("suspended"),
            }
        };
        let disable = |cause| Some(Change::Disable(cause));
        for (listed, words, expected) in [
            (person("1"), None, Some(Change::Create)),
            (person("1"), Some("1"), None),
            (person("1"), Some("local"), Some(Change::Link)),
            (person("1"), Some(""), Some(Change::Link)),
            (person("1"), Some("1 suspended"), Some(Change::Enable)),
            (person("1"), Some("1 banned"), None),
            (person("2"), Some("1"), disable(Cause::OtherPerson)),
            (person("2"), Some("1 suspended"), None),
            (person("2"), Some("1 jwt"), Some(Change::Link)),
            (person("2"), Some("1 old"), disable(Cause::OtherPerson)),
            (person("1"), Some("1 old"), Some(Change::Link)),
            (person("1"), Some("1 old before the upgrade"), None),
            (Some(Listed::Disabled), None, None),
            (Some(Listed::Disabled), Some("local"), disable(Cause::Disabled)),
            (Some(Listed::Disabled), Some("1 suspended"), None),
            (Some(Listed::Unclear(String::new())), Some("1"), None),
            (None, Some("1"), disable(Cause::Missing)),
            (None, Some("1 banned"), None),
            (None, Some("local"), None),
        ] {
            assert_eq!(
                decide(listed.as_ref(), words.map(account).as_ref()),
                expected,
                "{listed:?} {words:?}"
            );
        }
    }

    #[test]
    fn sudden_loss_of_many_is_held_back() {
        // Enabled accounts, missing people, disabled people, and the changes that stay if the plan is held back.
        for (enabled, missing, disabled, held) in [
            (10, 10, 0, None),
            (11, 11, 0, Some(0)),
            (100, 19, 1, None),
            (100, 20, 1, Some(1)),
            (100, 0, 21, Some(0)),
        ] {
            let changes = [
                (missing, Change::Disable(Cause::Missing)),
                (disabled, Change::Disable(Cause::Disabled)),
                (1, Change::Create),
            ];
            let jid = BareJid::parse("a@example.org").unwrap();
            let changes = changes.into_iter().flat_map(|(count, change)| vec![(jid.clone(), change); count]);
            let mut plan = Plan { changes: changes.collect(), enabled };
            assert_eq!(
                plan.guard(20).err().map(|_| plan.changes.len()),
                held,
                "{enabled} {missing} {disabled}"
            );
        }
    }
}
