//! The settings of the components that may connect.

use crate::HostService;
use std::collections::BTreeMap;
use stentor_xmpp::IqType;

/// A component that may connect (XEP-0114).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComponentConfig {
    /// The host that lists the component among its services. The component may have rights over the accounts of this
    /// host.
    pub host: Box<str>,
    /// True if the component can exchange stanzas with other servers.
    pub is_federated: bool,
    /// The component's rights over the accounts of its host.
    pub privileges: ComponentPrivileges,
    /// The number of connections that the component may have at once.
    pub connections_max: usize,
}

impl HostService for ComponentConfig {
    fn host(&self) -> &str {
        &self.host
    }
}

/// XEP-0355: a namespace that is delegated to a component. The component handles its requests in place of the host and
/// the accounts there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceDelegation {
    /// The namespace of the requests' payload.
    pub namespace: Box<str>,
    /// The host.
    pub host: Box<str>,
    /// The domain of the component to which the requests are forwarded.
    pub component: Box<str>,
    /// All domains of the component's connection. The server itself handles the requests from them.
    pub domains: Vec<Box<str>>,
}

/// The delegated namespaces of all hosts.
#[derive(Clone, Debug, Default)]
pub struct DelegationTable(BTreeMap<Box<str>, Vec<NamespaceDelegation>>);

impl DelegationTable {
    /// The delegations of one host.
    pub(crate) fn for_host(&self, host: &str) -> &[NamespaceDelegation] {
        self.0.get(host).map_or(&[], Vec::as_slice)
    }

    /// True if no namespace is delegated.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<NamespaceDelegation> for DelegationTable {
    fn from_iter<I: IntoIterator<Item = NamespaceDelegation>>(delegations: I) -> Self {
        let mut all = Self::default();
        for delegation in delegations {
            all.0.entry(delegation.host.clone()).or_default().push(delegation);
        }
        all
    }
}

/// XEP-0356: the rights of a component over the accounts of its host. By default it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ComponentPrivileges {
    /// Section 4: requests about rosters.
    pub roster: IqAccess,
    /// Section 4.4: whether the component gets each change of a roster. This needs the right to read rosters.
    pub has_pushes: bool,
    /// Section 5: whether the component may send messages in users' names.
    pub message: bool,
    /// Section 6: requests in users' names, for certain namespaces.
    pub iq: IqAccess,
    /// Section 7: whose presence the component gets.
    pub presence: PresenceAccess,
}

/// The kinds of requests that are allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IqAccess {
    /// None.
    #[default]
    None,
    /// Requests that read.
    Get,
    /// Requests that change something.
    Set,
    /// All requests.
    Both,
}

/// XEP-0356 7: the people whose presence a component gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PresenceAccess {
    /// The component gets no presence.
    #[default]
    Nobody,
    /// The presence of the host's users.
    Users,
    /// Also the presence of the users' contacts, on any server.
    Contacts,
}

impl Default for ComponentPrivileges {
    fn default() -> Self {
        let roster = IqAccess::None;
        let iq = IqAccess::None;
        let presence = PresenceAccess::Nobody;
        Self { roster, has_pushes: true, message: false, iq, presence }
    }
}

impl ComponentPrivileges {
    /// The rights that bridges need: all rights except the presence of users' contacts.
    pub const BRIDGE: Self = Self {
        roster: IqAccess::Both,
        has_pushes: true,
        message: true,
        iq: IqAccess::Both,
        presence: PresenceAccess::Users,
    };

    /// True if the component has any right.
    pub fn has_any(self) -> bool {
        self != Self { has_pushes: self.has_pushes, ..Self::default() }
    }

    /// Section 4.4: whether the component gets changes of rosters.
    pub fn gets_pushes(self) -> bool {
        self.has_pushes && self.roster.allows(IqType::Get)
    }
}

impl IqAccess {
    /// True if requests of this kind are allowed.
    pub fn allows(self, kind: IqType) -> bool {
        match kind {
            IqType::Get => matches!(self, Self::Get | Self::Both),
            IqType::Set => matches!(self, Self::Set | Self::Both),
            IqType::Result | IqType::Error => false,
        }
    }

    /// The name in XEP-0356 4.1.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Get => "get",
            Self::Set => "set",
            Self::Both => "both",
        }
    }
}

impl PresenceAccess {
    /// The name in XEP-0356 7.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Nobody => "none",
            Self::Users => "managed_entity",
            Self::Contacts => "roster",
        }
    }
}
