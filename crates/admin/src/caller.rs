//! Who calls an operation, and with which rights.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;
use tokio::sync::watch;

/// A set of rights. Each role has those of the roles before it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// See the server's state, but no messages
    Read,
    /// Also invite, disable accounts, end sessions and manage rooms
    Moderate,
    /// Everything
    Administer,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Moderate => "moderate",
            Self::Administer => "administer",
        })
    }
}

/// Who a caller is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// Root or the server's own user, by the control socket.
    Operator,
    /// The holder of a token.
    Token {
        /// The token's id, which is no secret.
        id: String,
        /// The name that it was given.
        name: String,
    },
    /// An account that has a role.
    Account(BareJid),
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operator => f.write_str("operator"),
            Self::Token { id, name } => write!(f, "token {id} ({name})"),
            Self::Account(jid) => write!(f, "{jid}"),
        }
    }
}

/// The caller of an operation.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Who it is.
    pub identity: Identity,
    /// What it may do.
    pub role: Role,
    /// The only domain that it may touch, with that domain's rooms and nodes. `None` for the whole server.
    pub domain: Option<String>,
    /// Receives the progress of a long operation.
    pub progress: Option<watch::Sender<String>>,
}

impl Caller {
    /// A caller that wants no progress.
    pub fn new(identity: Identity, role: Role, domain: Option<String>) -> Self {
        Self { identity, role, domain, progress: None }
    }

    /// The caller of the control socket, who may do everything.
    pub fn operator() -> Self {
        Self::new(Identity::Operator, Role::Administer, None)
    }

    /// Tells the caller how far a long operation is. Only the latest text is kept, so this may be called often.
    pub fn report(&self, progress: impl Into<String>) {
        if let Some(sender) = &self.progress {
            sender.send_replace(progress.into());
        }
    }

    /// True if its role, and the way by which it has come, allow such an operation. The domain depends on the input.
    pub fn may_call(&self, about: &crate::About) -> bool {
        self.role >= about.role && (!about.is_local || self.identity == Identity::Operator)
    }
}
