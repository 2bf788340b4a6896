//! The domains, accounts and rooms that an operation affects.

use stentor_xmpp::BareJid;

/// The source of an audit entry's domain, if the caller's rights are not checked against that domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AuditedDomain {
    /// This domain, which need not be served.
    Named(String),
    /// The host to which this domain belongs.
    HostOf(String),
    /// The domain to which the token with this id is limited.
    OfToken(String),
    /// The domain to which the role of this account is limited.
    OfRole(BareJid),
}

/// The target of an operation. It goes into the audit log, so it must hold no secret and no message text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperationTarget {
    /// A limited caller must own all of these. Without any, the operation is about the whole server.
    pub(crate) domains: Vec<String>,
    /// True if the operation limits itself to the caller's domain.
    pub(crate) is_filtered: bool,
    /// True if it is about the first host, unless `domains` or the caller's limit names another.
    pub(crate) defaults_to_first_host: bool,
    /// True if it continues an operation that the audit log has already.
    pub(crate) is_continued: bool,
    /// The accounts that it changes. A caller with fewer rights than one of them is refused.
    pub(crate) subjects: Vec<BareJid>,
    /// In the audit log, it takes precedence over `domains`.
    pub(crate) audited_domain: Option<AuditedDomain>,
    pub(crate) account: Option<String>,
    pub(crate) room: Option<String>,
    pub(crate) detail: Option<String>,
}

impl OperationTarget {
    /// The whole server. A caller who is limited to a domain is refused.
    pub fn server() -> Self {
        Self::default()
    }

    /// A domain, or one of its services.
    pub fn domain(domain: &str) -> Self {
        Self::server().with_domain(domain)
    }

    /// An account.
    pub fn account(jid: &BareJid) -> Self {
        Self::domain(jid.domain()).with_subject(jid)
    }

    /// A room.
    pub fn room(jid: &BareJid) -> Self {
        Self { room: Some(jid.to_string()), ..Self::domain(jid.domain()) }
    }

    /// The domain that the input names, if it names one. Otherwise the operation must limit itself to
    /// [`Caller::domain`](crate::Caller::domain).
    pub fn filtered(domain: Option<&str>) -> Self {
        Self { is_filtered: true, ..domain.map_or_else(Self::server, Self::domain) }
    }

    /// The domain that the input names. Otherwise the caller's domain, or else the first host.
    pub fn domain_or_default(domain: Option<&str>) -> Self {
        Self { defaults_to_first_host: true, ..Self::filtered(domain) }
    }

    /// Adds an account that the operation changes, and names it in the audit log. It may be of any domain. A caller
    /// with fewer rights than the account is refused.
    pub fn with_subject(self, jid: &BareJid) -> Self {
        self.with_audited_account(jid).with_subjects([jid])
    }

    /// Adds accounts that the operation changes, without naming them in the audit log. A caller with fewer rights
    /// than one of them is refused.
    pub fn with_subjects<'a>(mut self, accounts: impl IntoIterator<Item = &'a BareJid>) -> Self {
        self.subjects.extend(accounts.into_iter().cloned());
        self
    }

    /// Adds a domain that the operation affects.
    pub fn with_domain(mut self, domain: &str) -> Self {
        self.domains.push(domain.to_owned());
        self
    }

    /// Names this account in the audit log. It may be of any domain.
    pub fn with_audited_account(self, account: &impl ToString) -> Self {
        Self { account: Some(account.to_string()), ..self }
    }

    /// Puts the audit entry into the log of this domain. It does not change who may call the operation.
    pub(crate) fn with_audited_domain(self, domain: AuditedDomain) -> Self {
        Self { audited_domain: Some(domain), ..self }
    }

    /// Marks the operation as a later batch of one command. From the control socket, only the first batch is audited.
    /// Other callers could hide their work this way, so all their batches are audited.
    pub fn continued(self, is_continued: bool) -> Self {
        Self { is_continued, ..self }
    }

    /// Adds this text to the audit log entry.
    pub fn detail(self, detail: impl Into<Option<String>>) -> Self {
        Self { detail: detail.into(), ..self }
    }
}
