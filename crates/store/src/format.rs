//! The format level of a store. It is the number of the engine's own format, which every program checks when it opens
//! the store. So a program that knows nothing of levels refuses a later one too.

use crate::backend::StoreError;
use parking_lot::Mutex;
use stentor_engine::{ClusterMemberInfo, FormatLevel};

/// Reads and changes the level of a store. All calls block.
pub trait StoreFormat: Send + Sync {
    /// The present level. Another member may have raised it, also to one that this program does not read.
    ///
    /// # Errors
    /// The engine failed.
    fn level(&self) -> Result<FormatLevel, StoreError>;

    /// Stores one of [`FormatLevel::READABLE`], if all members in the routing table read it. No member joins between
    /// that check and the change. If there are members, the table gets its next version, so that they notice.
    ///
    /// Only a store without rows may get a lower level.
    ///
    /// # Errors
    /// See [`FormatLevelError`].
    fn set_level(&self, level: FormatLevel) -> Result<(), FormatLevelError>;
}

/// Raises a store below [`FormatLevel::PREVIOUS`] to that level, and returns the level that it had. This is one atomic
/// step, so it is safe to repeat after an interruption.
///
/// # Errors
/// See [`FormatLevelError`].
pub fn raise_old_store(format: &dyn StoreFormat) -> Result<Option<FormatLevel>, FormatLevelError> {
    let found = format.level()?;
    if found >= FormatLevel::PREVIOUS {
        return Ok(None);
    }
    format.set_level(FormatLevel::PREVIOUS)?;
    Ok(Some(found))
}

/// Why a level was not stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatLevelError {
    /// Members run a program that would misread the data. Nothing was changed.
    #[error("these cluster members cannot read format level {level}: {}", members.join(", "))]
    Unsupported {
        /// The level.
        level: FormatLevel,
        /// Their names.
        members: Vec<Box<str>>,
    },
    /// The engine failed. The level may have been stored.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Checks that all these members read a level.
///
/// # Errors
/// [`FormatLevelError::Unsupported`].
pub fn check_members<'a>(
    members: impl IntoIterator<Item = &'a ClusterMemberInfo>,
    level: FormatLevel,
) -> Result<(), FormatLevelError> {
    let unable = members.into_iter().filter(|member| !member.levels.contains(level));
    let mut members: Vec<_> = unable.map(|member| member.name.clone()).collect();
    members.sort();
    if members.is_empty() { Ok(()) } else { Err(FormatLevelError::Unsupported { level, members }) }
}

/// The numbers that one format has for the levels. The value is the number of level 1. Lower numbers are older than
/// levels, and their data is migrated to level 1.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LevelNumbering(pub(crate) u32);

impl LevelNumbering {
    pub(crate) const fn number(self, level: FormatLevel) -> u32 {
        self.0 + level.number() as u32 - 1
    }

    pub(crate) fn level(self, number: u32) -> FormatLevel {
        FormatLevel::new(u16::try_from(number.saturating_sub(self.0)).unwrap_or(u16::MAX).saturating_add(1))
    }
}

/// The level of a store that is not saved.
#[derive(Debug)]
pub(crate) struct VolatileFormat(Mutex<FormatLevel>);

impl Default for VolatileFormat {
    fn default() -> Self {
        Self(Mutex::new(FormatLevel::NEWEST))
    }
}

impl StoreFormat for VolatileFormat {
    fn level(&self) -> Result<FormatLevel, StoreError> {
        Ok(*self.0.lock())
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), FormatLevelError> {
        *self.0.lock() = level;
        Ok(())
    }
}
