//! Builds the owner index of a store that has none. Each batch is one commit, which also stores the progress.

use super::layout::{self, RowKeys};
use super::{OrderedTable, RowChanges, ScanDirection, TableView, owner_index};
use crate::backend::StoreError;
use crate::limits::MIGRATED_OWNERS_MAX;
use crate::owner_index::facts::ChangedRows;
use crate::progress::MigrationProgress;
use crate::row::RowOwner;
use std::ops::{Bound, ControlFlow};

/// Creates the index entries of every owner. If the index is complete, this reads one row.
///
/// # Errors
/// The engine failed. The earlier batches are kept.
pub(super) fn run(table: &impl OrderedTable) -> Result<(), StoreError> {
    let stored = table.read(|view| view.get(layout::MIGRATED))?;
    let (mut done, mut next) = stored.map(|row| layout::read_migrated(&row)).transpose()?.unwrap_or_default();
    let mut progress = MigrationProgress::default();
    while *next < *layout::OWNERS_END {
        let view = table.view();
        let mut changes = RowChanges::new();
        for _ in 0..MIGRATED_OWNERS_MAX {
            let Some(owner) = first_owner(&view, &next)? else {
                next = layout::OWNERS_END.into();
                break;
            };
            match owner_index::update(&view, &owner, &ChangedRows::ALL, &mut changes) {
                // One damaged owner must not keep all others from being served.
                Err(error @ StoreError::Corrupt(_)) => {
                    tracing::error!(
                        owner = owner.address, fault = %error,
                        "could not index an owner; its data is damaged. Run `stentor store check`, and \
                         restore a backup to recover it"
                    )
                }
                updated => updated?,
            }
            done += 1;
            next = RowKeys::from(&owner).end();
        }
        drop(view);
        changes.insert(layout::MIGRATED.into(), Some(layout::migrated_value(done, &next)));
        table.apply(&[changes])?;
        if done > 0 {
            progress.update(done, None);
        }
    }
    progress.finish();
    Ok(())
}

/// The owner of the first readable key from `start` on.
fn first_owner(view: &impl TableView, start: &[u8]) -> Result<Option<RowOwner>, StoreError> {
    let mut found = None;
    view.scan(
        (Bound::Included(start), Bound::Excluded(layout::OWNERS_END)),
        ScanDirection::Forward,
        &mut |key, _| {
            found = layout::parse(key).ok().map(|(owner, _)| owner);
            Ok(if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        },
    )?;
    Ok(found)
}
