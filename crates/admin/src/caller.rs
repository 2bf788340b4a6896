//! Who calls an operation, and with which rights.

use std::fmt;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::ScriptConfig;
use stentor_xmpp::BareJid;
use tokio::sync::watch;

use crate::{ControlError, OperationMetadata, OperationResult, RequestPermits, audit};

/// A set of permissions. Each role includes the permissions of the roles before it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Role")]
pub enum AdminRole {
    /// View the server's state, but not messages
    Read,
    /// Also invite people, disable accounts, close sessions and manage rooms
    Moderate,
    /// Full access
    Administer,
}

impl AdminRole {
    /// The role with its domain, for people.
    pub fn describe_with_domain(self, domain: Option<&str>) -> String {
        domain.map_or_else(|| self.to_string(), |domain| format!("{self} in {domain}"))
    }
}

impl fmt::Display for AdminRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Moderate => "moderate",
            Self::Administer => "administer",
        })
    }
}

/// The identity of a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallerIdentity {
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
    /// The server itself, in a job.
    Server,
}

impl fmt::Display for CallerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operator => f.write_str("operator"),
            Self::Token { id, name } => write!(f, "token {id} ({name})"),
            Self::Account(jid) | Self::Owner(jid) => write!(f, "{jid}"),
            Self::Script(name) => write!(f, "script {name}"),
            Self::Server => f.write_str("server"),
        }
    }
}

/// The caller of an operation.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Its identity.
    pub identity: CallerIdentity,
    /// Its role.
    pub role: AdminRole,
    /// The only domain that it may touch, with that domain's rooms and nodes. `None` for the whole server.
    pub domain: Option<String>,
    /// When its token or its role expires, in milliseconds since 1970 UTC.
    pub expires: Option<u64>,
    /// The permits of its request. See [`AdminContext::admit`](crate::AdminContext::admit).
    pub permits: Option<Arc<RequestPermits>>,
    /// Receives the progress of a long operation.
    pub progress: Option<watch::Sender<String>>,
}

impl Caller {
    /// A caller that wants no progress.
    pub fn new(identity: CallerIdentity, role: AdminRole, domain: Option<String>) -> Self {
        Self { identity, role, domain, expires: None, permits: None, progress: None }
    }

    /// The caller of the control socket, who may do everything.
    pub fn operator() -> Self {
        Self::new(CallerIdentity::Operator, AdminRole::Administer, None)
    }

    /// The owner of an account, who acts only on that account.
    pub fn owner(account: &BareJid) -> Self {
        Self::new(
            CallerIdentity::Owner(account.clone()),
            AdminRole::Administer,
            Some(account.domain().to_owned()),
        )
    }

    /// A script that runs for an account or a room of this host. A script for certain domains is limited to the host.
    ///
    /// # Errors
    /// The script has no role.
    pub fn script(settings: &ScriptConfig, host: &str) -> OperationResult<Self> {
        let role = settings.role.and_then(|role| <AdminRole as clap::ValueEnum>::from_str(role, false).ok());
        let role = role.ok_or_else(|| {
            ControlError::forbidden("the script no longer has a role; set `role` in its [[script]] section")
        })?;
        let domain = if settings.domains.is_empty() { None } else { Some(host.to_owned()) };
        Ok(Self::new(CallerIdentity::Script(settings.name.clone()), role, domain))
    }

    /// Reports the progress of a long operation. Only the latest text is kept, so this may be called often.
    pub fn report_progress(&self, progress: impl Into<String>) {
        if let Some(sender) = &self.progress {
            sender.send_replace(progress.into());
        }
    }

    /// True if its role and the interface that it uses allow this operation. The domain depends on the input.
    pub fn may_call(&self, metadata: &OperationMetadata) -> bool {
        self.role >= metadata.role && (!metadata.is_local || self.identity == CallerIdentity::Operator)
    }

    /// True if menus offer it this operation, because it may call it with at least some input.
    pub fn is_offered(&self, metadata: &OperationMetadata) -> bool {
        self.may_call(metadata) && (!metadata.is_global || self.domain.is_none())
    }

    /// True if it has at least these rights.
    pub fn has_rights(&self, role: AdminRole, domain: Option<&str>) -> bool {
        self.role >= role && self.domain.as_deref().is_none_or(|own| Some(own) == domain)
    }

    /// The key of its quota: its domain if it is limited to one, or else its identity.
    pub(crate) fn quota_key(&self) -> String {
        self.domain.clone().unwrap_or_else(|| self.identity.to_string())
    }

    /// Refuses an input that only an administrator may give to an operation of moderators.
    pub(crate) fn require_administrator(&self, what: &str) -> OperationResult<()> {
        self.require_role_for(AdminRole::Administer, what)
    }

    /// Refuses an input that needs a higher role than its operation.
    pub(crate) fn require_role_for(&self, needed: AdminRole, what: &str) -> OperationResult<()> {
        if self.role >= needed {
            return Ok(());
        }
        Err(ControlError::forbidden(format!(
            "{what} needs the role {needed}, but you have the role {}; ask an administrator for that role",
            self.role
        )))
    }

    /// A login provider's reason, as this caller may see it. It can name the operator's servers and keys.
    pub(crate) fn redact_provider_reason(&self, reason: impl fmt::Display) -> String {
        match self.domain {
            Some(_) => {
                "the login provider rejected the login or did not respond; ask the server's operator, \
                 who can see the reason"
                    .to_owned()
            }
            None => reason.to_string(),
        }
    }

    /// Refuses, and logs, an operation that [`Self::may_call`] does not allow.
    ///
    /// # Errors
    /// The role is too low, or only the control socket offers the operation.
    pub fn require_role(&self, metadata: &OperationMetadata) -> OperationResult<()> {
        if self.may_call(metadata) {
            return Ok(());
        }
        let command = metadata.command();
        let needed = metadata.role;
        let role = self.role;
        let error = ControlError::forbidden(match metadata.is_local {
            true => format!("`{command}` works only on the server's own machine"),
            false => format!("`{command}` needs the role {needed}, but you have the role {role}"),
        });
        audit::log_rejection(metadata, self, &error);
        Err(error)
    }
}
