//! The shared roster groups of `mod_shared_roster`. Their keys are `name@host`.

use super::terms::{text, values};
use crate::erlang::ErlangTerm;
use crate::groups::{SharedGroup, SharedGroups};

impl SharedGroups {
    fn host_group(&mut self, name: &str, host: &str) -> &mut SharedGroup {
        let group = self.entry(&format!("{name}@{host}"));
        group.name = name.to_owned();
        group.host = Some(host.to_owned());
        group
    }

    /// Imports the options of a group.
    pub(super) fn add_options(&mut self, name: &str, host: &str, options: &ErlangTerm) {
        let group = self.host_group(name, host);
        let label =
            ["label", "name"].into_iter().map(|key| text(options.get(key))).find(|label| !label.is_empty());
        group.label = label.unwrap_or_else(|| name.to_owned());
        let qualified = |name: String| if name.contains('@') { name } else { format!("{name}@{host}") };
        group.displayed = values(options.get("displayed_groups")).into_iter().map(qualified).collect();
        group.has_everybody =
            ["all_users", "online_users"].iter().any(|key| options.get(key).is_atom("true"));
    }

    /// Imports a member of a group.
    pub(super) fn add_member(&mut self, name: &str, host: &str, jid: &str) {
        self.host_group(name, host).add_member(jid, None);
    }
}
