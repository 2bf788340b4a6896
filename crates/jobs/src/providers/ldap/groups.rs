//! Makes the directory's groups at a domain equal to a listing.

use std::collections::BTreeMap;

use stentor_logins::ldap::{Group, Listed, People};

use super::Round;
use super::round::expect_open;
use crate::Answer;
use crate::groups::{DirectoryGroup, group_id};

impl Round<'_> {
    pub(super) async fn set_groups(&mut self, groups: &[Group], people: &People) -> Answer<()> {
        // Lost rights to the groups, or to their members, look like this.
        if groups.iter().all(|group| group.members.is_empty()) && !self.options.is_forced {
            let problem = "no group below group_base has people, so no group is changed without --force";
            self.report.problems.add(problem.to_owned());
            return Ok(());
        }
        let mut by_id = BTreeMap::<_, Vec<_>>::new();
        for group in groups {
            match group_id(&group.name) {
                Some(id) => by_id.entry(id).or_default().push(group),
                None => self
                    .report
                    .problems
                    .add(format!("{}: {:?} cannot be the name of a group", group.dn, group.name)),
            }
        }
        for (id, groups) in &by_id {
            expect_open(self.context, self.domain)?;
            match groups[..] {
                [group] => self.set_group(id, group, people).await?,
                // Neither gets the id, so that the people of one never see the room of the other.
                [one, other, ..] => self
                    .report
                    .problems
                    .add(format!("both {} and {} would be the group {id}", one.dn, other.dn)),
                [] => {}
            }
        }
        let mut gone = self.context.directory_groups(self.domain).await?;
        gone.retain(|id| !by_id.contains_key(id));
        for id in gone {
            if !self.options.is_dry_run
                && let Err(error) = self.context.remove_directory_group(self.domain, &id).await
            {
                self.failed(&format!("the group {id}"), &error)?;
                continue;
            }
            self.report.groups_removed.add(id);
        }
        Ok(())
    }

    async fn set_group(&mut self, id: &str, group: &Group, people: &People) -> Answer<()> {
        let members = group.members.iter().filter(|name| !self.taken.contains(*name));
        let members = members.filter_map(|name| match people.by_name.get(name)? {
            Listed::Enabled { person, .. } => Some((self.jid(name)?, person.name.clone())),
            Listed::Disabled | Listed::Unclear(_) => None,
        });
        let (name, has_room) = (group.name.clone(), self.ldap.settings().group_rooms);
        let group = DirectoryGroup { id: id.to_owned(), name, members: members.collect(), has_room };
        self.report.groups.add(format!("{id} ({})", group.members.len()));
        if !self.options.is_dry_run {
            match self.context.set_directory_group(self.domain, &group).await {
                Ok(true) => self.report.groups_changed.add(id.to_owned()),
                Ok(false) => {}
                Err(error) => self.failed(&format!("the group {id}"), &error)?,
            }
        }
        Ok(())
    }
}
