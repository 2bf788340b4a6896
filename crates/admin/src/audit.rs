//! A line in the log for each operation that changes something, or reads private data. Of the input, it has only the
//! [`Target`].

use crate::{About, Caller, ControlError, Target};

/// Logs an operation with its result: the name of what it has created, or why it failed.
pub(crate) fn log(
    about: &About,
    caller: &Caller,
    target: &Target,
    result: Result<Option<&str>, &ControlError>,
) {
    let (command, by) = (about.command(), caller.identity.to_string());
    let Target { account, room, detail, .. } = target;
    match result {
        Ok(created) => {
            let (invitation, created) = if command == "invite" { (created, None) } else { (None, created) };
            tracing::info!(
                command,
                by,
                account,
                room,
                detail,
                invitation,
                created,
                "the operator ran a command"
            );
        }
        Err(error) => {
            tracing::info!(command, by, account, room, detail, %error, "a command of the operator failed");
        }
    }
}

/// Logs an operation for which the caller lacks the rights.
pub(crate) fn log_refusal(about: &About, caller: &Caller, error: &ControlError) {
    let (command, by) = (about.command(), caller.identity.to_string());
    tracing::info!(command, by, %error, "a command was refused");
}
