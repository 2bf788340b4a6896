//! Finds the addresses to which the sources give rights without having their accounts.

use crate::error::{MigrationError, Result};
use crate::spool::{ImportSpool, parse_owner_key, parse_piece, rank, stable_hash, to_json};
use rusqlite::params;
use std::collections::BTreeSet;
use stentor_transfer::{
    AbsentPerson, DormantSubscription, TransferOwner, TransferRecord, TransferRosterItem,
};

impl ImportSpool {
    /// Calls `take` with each address that has a roster item, an affiliation or a subscription, and no account in the
    /// sources. Those of other servers are among them.
    ///
    /// # Errors
    /// The temporary file or `take` has failed.
    pub fn for_each_absent_person<E: From<MigrationError>>(
        &self,
        mut take: impl FnMut(AbsentPerson) -> Result<(), E>,
    ) -> Result<(), E> {
        self.index_absent_people()?;
        let complete_domains = self.complete_domains()?;
        let mut after = String::new();
        while let Some(mut person) = self.absent_person_after(&after)? {
            after.clone_from(&person.jid);
            person.is_deleted =
                person.jid.split_once('@').is_some_and(|(_, domain)| complete_domains.contains(domain));
            take(person)?;
        }
        Ok(())
    }

    /// Fills the table `absent` with each such address and the rows that name it.
    fn index_absent_people(&self) -> Result {
        let (contacts, requests, members, nodes) =
            (rank::CONTACTS, rank::REQUESTS, rank::MEMBERS, rank::NODES);
        Ok(self.database.execute_batch(&format!(
            "CREATE TABLE absent (jid, piece, PRIMARY KEY (jid, piece)) WITHOUT ROWID;
             INSERT INTO absent SELECT jid, piece FROM (
                 SELECT substr(key, 1, instr(key || '/', '/') - 1) AS jid, rowid AS piece FROM pieces
                 WHERE rank IN ({contacts}, {requests}, {members}) OR rank = {nodes} AND part IN (1, 2)
             ) WHERE NOT EXISTS (SELECT 1 FROM pieces WHERE owner = 'a' || jid)"
        ))?)
    }

    /// The domains of which the sources have all accounts. A server that leaves passwords to a directory stores nothing
    /// about many of its users.
    fn complete_domains(&self) -> Result<BTreeSet<String>> {
        if !self.is_whole_server {
            return Ok(BTreeSet::new());
        }
        let sql = "SELECT DISTINCT substr(owner, instr(owner, '@') + 1) FROM pieces WHERE owner GLOB 'a*' AND rank = ?";
        let mut select = self.database.prepare(sql)?;
        let domains = select.query_map([rank::LAST], |row| row.get(0))?;
        Ok(domains.collect::<Result<_, _>>()?)
    }

    fn absent_person_after(&self, after: &str) -> Result<Option<AbsentPerson>> {
        let sql = "SELECT min(jid) FROM absent WHERE jid > ?";
        let next: Option<String> = self.database.prepare_cached(sql)?.query_row([after], |row| row.get(0))?;
        let Some(jid) = next else { return Ok(None) };
        let mut person = AbsentPerson { jid, ..AbsentPerson::default() };
        for (_, owner, record) in self.rights_of(&person.jid)? {
            if let TransferRecord::RoomSubscriber { nick, nodes, .. } = record {
                person.subscriptions.insert(owner.to_string(), DormantSubscription { nick, nodes });
            } else {
                person.grantors.push(owner);
            }
        }
        Ok(Some(person))
    }

    /// The row, the owner and the content of each record that names an absent person.
    fn rights_of(&self, jid: &str) -> Result<Vec<(i64, TransferOwner, TransferRecord)>> {
        let sql = "SELECT piece, owner, json FROM absent JOIN pieces ON pieces.rowid = piece WHERE jid = ?";
        let mut select = self.database.prepare_cached(sql)?;
        let mut rights = Vec::new();
        for row in select.query_map([jid], |row| <(i64, String, String)>::try_from(row))? {
            let (row, owner, json) = row?;
            rights.push((row, parse_owner_key(&owner), parse_piece(&json)?));
        }
        Ok(rights)
    }

    /// Leaves out the rights of an [absent person](Self::for_each_absent_person). A contact stays on the roster, without a
    /// subscription, as after the removal of an account.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn remove_rights_of(&self, jid: &str) -> Result {
        for (row, _, record) in self.rights_of(jid)? {
            let TransferRecord::Contact(TransferRosterItem { jid, name, groups, .. }) = record else {
                self.database.execute("DELETE FROM pieces WHERE rowid = ?", [row])?;
                continue;
            };
            let json = to_json(&TransferRecord::Contact(TransferRosterItem {
                jid,
                name,
                groups,
                ..Default::default()
            }));
            let values = params![stable_hash(&json).cast_signed(), json, row];
            self.database.execute("UPDATE pieces SET hash = ?, json = ? WHERE rowid = ?", values)?;
        }
        Ok(())
    }

    /// True if a room needs an owner, and has none for whom `exists` holds. The room of a group needs none.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn lacks_owner(&self, room: &TransferOwner, exists: impl Fn(&str) -> bool) -> Result<bool> {
        let mut has_owner = false;
        self.for_each_piece(room, rank::MEMBERS..=rank::MEMBERS, |record| -> Result {
            if let TransferRecord::Affiliation { jid, affiliation, .. } = record {
                has_owner |= affiliation == "owner" && exists(&jid);
            }
            Ok(())
        })?;
        let address = room.to_string();
        let id = address.split('@').next().unwrap_or_default();
        let sql = "SELECT 1 FROM pieces WHERE owner > 't' || ?1 || '@' AND owner < 't' || ?1 || 'A' \
                   AND json_extract(json, '$.group.has_room')";
        Ok(!has_owner && !self.database.prepare_cached(sql)?.exists([id])?)
    }
}
