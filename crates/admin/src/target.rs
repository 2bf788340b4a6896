//! What an operation touches.

use stentor_xmpp::BareJid;

/// What an operation touches. It goes into the audit log, so it must hold no secret and no text of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperationTarget {
    /// A limited caller must own all of these. Without any, the operation is about the whole server.
    pub(crate) domains: Vec<String>,
    /// True if the operation limits itself to the caller's domain.
    pub(crate) is_filtered: bool,
    /// True if it continues an operation that the audit log has already.
    pub(crate) is_continued: bool,
    /// The accounts that it changes. A caller with fewer rights than one of them is refused.
    pub(crate) subjects: Vec<BareJid>,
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

    /// It changes this account, which may be of any domain. A caller with fewer rights than the account is refused.
    pub fn with_subject(self, jid: &BareJid) -> Self {
        self.with_audited_account(jid).with_subjects([jid])
    }

    /// The same for further accounts, which the audit log does not name.
    pub fn with_subjects<'a>(mut self, accounts: impl IntoIterator<Item = &'a BareJid>) -> Self {
        self.subjects.extend(accounts.into_iter().cloned());
        self
    }

    /// It also touches this domain.
    pub fn with_domain(mut self, domain: &str) -> Self {
        self.domains.push(domain.to_owned());
        self
    }

    /// The audit log names this account, which may be of any domain.
    pub fn with_audited_account(self, account: &impl ToString) -> Self {
        Self { account: Some(account.to_string()), ..self }
    }

    /// If true, it is a later portion of one command. From the control socket, only the first is in the audit log.
    /// Other callers could hide their work this way, so all their portions are.
    pub fn continued(self, is_continued: bool) -> Self {
        Self { is_continued, ..self }
    }

    /// The audit log has this text too.
    pub fn detail(self, detail: impl Into<Option<String>>) -> Self {
        Self { detail: detail.into(), ..self }
    }
}
