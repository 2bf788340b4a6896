//! The checks and the creation of an account from a table's row, for `user bulk` and for spreadsheets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_runtime::PasswordOrigin;
use stentor_xmpp::{BareJid, prepare_password};

use super::users;
use crate::inputs::{AccountJid, PasswordInput};
use crate::operations::shared::account_sheet::SheetRow;
use crate::{AdminContext, Caller, ControlErrorKind, Operation, OperationResult};

/// A row that was skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BadRow {
    /// The row's line number in the file, starting at 1.
    pub line: u64,
    /// The row's address, if it is valid.
    pub jid: Option<String>,
    /// The row's error. Only the column `name` is quoted, because another cell may hold a
    /// password.
    pub problem: String,
}

impl BadRow {
    /// The row as a line of a command's output.
    pub(super) fn describe(&self) -> String {
        let Self { line, jid, problem } = self;
        format!("line {line}{}: {problem}", jid.iter().map(|jid| format!(" ({jid})")).collect::<String>())
    }
}

/// Checks the password of a new account.
pub(super) fn check_password(context: &AdminContext, jid: &BareJid, password: &str) -> Result<(), String> {
    context.require_no_provider(jid.domain()).map_err(|error| error.to_string())?;
    match prepare_password(password) {
        Ok(_) => context.administration.check_password_length(password, PasswordOrigin::Operator),
        Err(_) if password.is_empty() => Err("the password is missing".to_owned()),
        Err(_) => Err("the password is too long, or contains characters that are not allowed; choose \
                 another password"
            .to_owned()),
    }
}

/// The warning for a password that a web page would refuse. `None` for an empty one.
pub(super) fn password_warning(context: &AdminContext, password: &str) -> Option<String> {
    let is_short = context.administration.check_password_length(password, PasswordOrigin::Page).is_err();
    (is_short && !password.is_empty()).then(|| "the password is short, and so easy to guess".to_owned())
}

/// Creates the account of a row. Returns false if somebody has just taken the name.
pub(super) async fn add(
    context: &AdminContext,
    caller: &Caller,
    row: &SheetRow,
    jid: &BareJid,
) -> OperationResult<bool> {
    let add = users::AddUser {
        jid: AccountJid(jid.clone()),
        password: if row.password.is_empty() {
            PasswordInput::default()
        } else {
            PasswordInput::new(row.password.clone())
        },
        no_password: false,
    };
    match add.run(context, caller).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind == ControlErrorKind::Conflict => Ok(false),
        Err(error) => {
            let message =
                format!("line {} ({jid}): {error}; importing the file again continues from here", row.line);
            Err(error.with_message(message))
        }
    }
}
