//! The one rule for who is online, which all operations follow.

use stentor_engine::SessionInfo;

/// True if one of these sessions has a connection.
///
/// A session that waits to be resumed does not count, although contacts still see its presence. It is that of a crashed
/// app for minutes, or of a sleeping phone for days.
pub fn is_online<'a>(sessions: impl IntoIterator<Item = &'a SessionInfo>) -> bool {
    sessions.into_iter().any(|session| session.is_connected)
}
