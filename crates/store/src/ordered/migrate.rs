//! Builds the marks of a store that has none. Each portion is one commit, which also stores how far the work is.

use super::layout::{self, Keys};
use super::{Changes, Order, Table, View, marks};
use crate::backend::Fault;
use crate::limits::MIGRATED_OWNERS_MAX;
use crate::marks::facts::Changed;
use crate::progress::Progress;
use crate::row::Owner;
use std::ops::{Bound, ControlFlow};

/// Gives every owner its marks. If all have them, this reads one row.
///
/// # Errors
/// The engine failed. The portions before are kept.
pub(super) fn run(table: &impl Table) -> Result<(), Fault> {
    let stored = table.read(|view| view.get(layout::MIGRATED))?;
    let (mut done, mut next) = stored.map(|row| layout::read_migrated(&row)).transpose()?.unwrap_or_default();
    let mut progress = Progress::default();
    while *next < *layout::OWNERS_END {
        let (view, mut changes) = (table.view(), Changes::new());
        for _ in 0..MIGRATED_OWNERS_MAX {
            let Some(owner) = first_owner(&view, &next)? else {
                next = layout::OWNERS_END.into();
                break;
            };
            match marks::update(&view, &owner, &Changed::ALL, &mut changes) {
                // One damaged owner must not keep all others from being served.
                Err(fault @ Fault::Corrupt(_)) => {
                    tracing::error!(owner = owner.address, %fault, "could not index an owner")
                }
                updated => updated?,
            }
            (done, next) = (done + 1, Keys::from(&owner).end());
        }
        drop(view);
        changes.insert(layout::MIGRATED.into(), Some(layout::migrated_value(done, &next)));
        table.apply(&[changes])?;
        if done > 0 {
            progress.reached(done, None);
        }
    }
    progress.end();
    Ok(())
}

/// The owner of the first readable key from `start` on.
fn first_owner(view: &impl View, start: &[u8]) -> Result<Option<Owner>, Fault> {
    let mut found = None;
    view.scan((Bound::Included(start), Bound::Excluded(layout::OWNERS_END)), Order::Up, &mut |key, _| {
        found = layout::parse(key).ok().map(|(owner, _)| owner);
        Ok(if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok(found)
}
