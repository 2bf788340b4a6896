//! On ejabberd, everybody can see the photo in a vCard, whoever may read its copy in the avatar's nodes. Here an account
//! has one picture, and those nodes decide who sees it.

use crate::collector::{ImportCollector, photo_note};
use crate::error::Result;
use crate::spool::{owner_key, rank};
use crate::xml::{AVATAR_DATA, AVATAR_METADATA};
use rusqlite::params;
use stentor_transfer::{TransferOwner, TransferRecord};

const OTHER_PICTURE: &str = "vCards: the avatar is another picture than its photo, and replaces that. People who may \
                             not see the avatar see no photo, until the user publishes it for everybody";

/// Opens the avatar's nodes of each account whose vCard shows the same picture, once all sources are read.
pub(crate) fn keep_photos_public(collector: &ImportCollector<'_>) -> Result {
    let database = &collector.spool.database;
    collector.for_each_account(|jid| {
        let owner = TransferOwner::Account(jid.to_owned());
        let Some(hash) = collector.remembered::<String>(&photo_note(&owner))? else { return Ok(()) };
        let key = owner_key(&owner);
        let other = "SELECT 1 FROM pieces WHERE (owner, rank, node, part) = (?, ?, ?, ?) AND key <> ?";
        if database.prepare_cached(other)?.exists(params![
            key,
            rank::NODES,
            AVATAR_DATA,
            rank::ITEMS,
            hash
        ])? {
            collector.report_changed(&owner, OTHER_PICTURE);
            return Ok(());
        }
        let settings = "SELECT 1 FROM pieces WHERE (owner, rank, node, part) = (?, ?, ?, 0)";
        for node in [AVATAR_DATA, AVATAR_METADATA] {
            // Without settings, such a node is open.
            if database.prepare_cached(settings)?.exists(params![key, rank::NODES, node])? {
                let fields = [("pubsub#access_model".to_owned(), vec!["open".to_owned()])].into();
                collector.add(&owner, TransferRecord::Settings { node: node.to_owned(), fields })?;
            }
        }
        Ok(())
    })
}
