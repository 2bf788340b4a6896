//! The import and export of a group. It is one piece.

use stentor_entities::groups::{Edit, Imported, Person};
use stentor_transfer::{Group, Known, Page, Piece, Portion, Progress};
use stentor_xmpp::BareJid;

use super::check_name;
use crate::{Answer, Context, ControlError};

impl Context {
    /// Creates or renews an imported group. Its accounts were imported before.
    pub async fn import_group(&self, address: &BareJid, portion: &Portion) -> Answer<Progress> {
        let head = self.stored_group(address).await?.head;
        let (source, is_renewable) = match &head.imported {
            Some(Imported::Hash(source)) => (Some(source), false),
            Some(Imported::Renewable(known)) => (Some(&known.revision), !known.is_used),
            None => (None, false),
        };
        let group = match &portion.pieces[..] {
            _ if head.exists && source == Some(&portion.source) => return Ok(Progress::FinishedBefore),
            _ if head.exists && !(is_renewable && portion.renewal.is_some()) => return Ok(Progress::Exists),
            _ if portion.renewal.as_ref().is_some_and(|renewal| renewal.is_removed) => {
                if head.exists {
                    self.change_group(address, head.is_directory, Edit::Delete).await?;
                }
                return Ok(Progress::Finished);
            }
            [] => return Ok(Progress::Stored(0)),
            [Piece::Group(group)] => group,
            _ => return Err(ControlError::bad_request("a group is one piece")),
        };
        std::iter::once(&group.name)
            .chain(group.members.values().flatten())
            .try_for_each(|it| check_name(it))?;
        let named = group.members.iter().filter_map(|(jid, name)| Some((BareJid::parse(jid).ok()?, name)));
        let (accounts, names): (Vec<_>, Vec<_>) = named.unzip();
        let people = self.people(address, &accounts.iter().collect::<Vec<_>>()).await?;
        let absent = group.members.len() - people.iter().flatten().count();
        if absent > 0 {
            tracing::warn!(group = %address, absent, "an imported group lacks the members that have no account");
        }
        let members =
            people.into_iter().zip(names).filter_map(|(it, name)| Some(Person { name: name.clone(), ..it? }));
        let (name, has_room, revision) = (group.name.clone(), group.has_room, portion.source.clone());
        let imported = Some(match portion.contents.clone() {
            Some(contents) => Imported::Renewable(Box::new(Known { contents, revision, is_used: false })),
            None => Imported::Hash(revision),
        });
        let (members, is_new) = (members.collect(), !head.exists);
        let edit = Edit::Put { name, has_room, members, is_new, imported, entry: None };
        self.change_group(address, group.is_directory, edit).await?;
        Ok(Progress::Finished)
    }

    /// The only page of a group's export.
    pub async fn export_group(&self, address: &BareJid) -> Answer<Page> {
        let stored = self.group(address).await?;
        let members =
            stored.members().map(|(local, it)| (format!("{local}@{}", address.domain()), it.name.clone()));
        let (name, has_room, is_directory) =
            (stored.head.name.clone(), stored.head.has_room, stored.head.is_directory);
        let group = Group { name, has_room, is_directory, members: members.collect() };
        Ok(Page { pieces: vec![(0, Piece::Group(group))], ..Page::default() })
    }
}
