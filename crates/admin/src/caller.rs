//! Who calls an operation, and with which rights.

use std::fmt;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;
use tokio::sync::watch;

use crate::{About, Answer, ControlError, Ticket, audit};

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

impl Role {
    /// The role with its domain, for people.
    pub fn within(self, domain: Option<&str>) -> String {
        domain.map_or_else(|| self.to_string(), |domain| format!("{self} in {domain}"))
    }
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
    /// The owner of this account, at its own page. That page calls operations only for this account.
    Owner(BareJid),
    /// The script with this name.
    Script(String),
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operator => f.write_str("operator"),
            Self::Token { id, name } => write!(f, "token {id} ({name})"),
            Self::Account(jid) | Self::Owner(jid) => write!(f, "{jid}"),
            Self::Script(name) => write!(f, "script {name}"),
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
    /// When its token ends, in milliseconds since 1970 UTC.
    pub expires: Option<u64>,
    /// The places of its request. See [`Context::admit`](crate::Context::admit).
    pub ticket: Option<Arc<Ticket>>,
    /// Receives the progress of a long operation.
    pub progress: Option<watch::Sender<String>>,
}

impl Caller {
    /// A caller that wants no progress.
    pub fn new(identity: Identity, role: Role, domain: Option<String>) -> Self {
        Self { identity, role, domain, expires: None, ticket: None, progress: None }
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
    pub fn may_call(&self, about: &About) -> bool {
        self.role >= about.role && (!about.is_local || self.identity == Identity::Operator)
    }

    /// True if it has at least these rights.
    pub fn covers(&self, role: Role, domain: Option<&str>) -> bool {
        self.role >= role && self.domain.as_deref().is_none_or(|own| Some(own) == domain)
    }

    /// The name of its share: its domain if it is limited to one, or else its own.
    pub(crate) fn holder(&self) -> String {
        self.domain.clone().unwrap_or_else(|| self.identity.to_string())
    }

    /// Refuses an input that only an administrator may give to an operation of moderators.
    pub(crate) fn expect_administrator(&self, what: &str) -> Answer<()> {
        match self.role {
            Role::Administer => Ok(()),
            role => Err(ControlError::forbidden(format!(
                "{what} needs the role administer, but you have the role {role}"
            ))),
        }
    }

    /// A login provider's reason, as this caller may see it. It can name the operator's servers and keys.
    pub(crate) fn provider_reason(&self, reason: impl fmt::Display) -> String {
        match self.domain {
            Some(_) => "the login provider has said no, or has not answered; the server's operator sees why"
                .to_owned(),
            None => reason.to_string(),
        }
    }

    /// Refuses, and logs, an operation that [`Self::may_call`] does not allow.
    ///
    /// # Errors
    /// The role is too low, or only the control socket offers the operation.
    pub fn expect_role(&self, about: &About) -> Answer<()> {
        if self.may_call(about) {
            return Ok(());
        }
        let (command, needed, role) = (about.command(), about.role, self.role);
        let error = ControlError::forbidden(match about.is_local {
            true => format!("`{command}` works only on the server's own machine"),
            false => format!("`{command}` needs the role {needed}, but you have the role {role}"),
        });
        audit::log_refusal(about, self, &error);
        Err(error)
    }
}
