//! The declaration with which each specification's file registers its hooks. [`super::features`] has the list of all
//! features.

use super::User;
use super::features::FEATURES;
use super::iq::IqHandler;
use super::timer::UserTimer;
use std::sync::LazyLock;
use stentor_engine::{Effects, Now};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::delivery::entry::EntryDirection;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::{HostProfile, Hosts};
use stentor_xmpp::{Stanza, StanzaError, StanzaKind};

/// An implemented specification.
#[derive(Clone, Copy, Debug)]
pub struct ProtocolFeature {
    /// Its number (`RFC 6121`, `XEP-0030`), its title, and for a XEP the implemented version.
    pub specification: (&'static str, &'static str, &'static str),
    /// Features that it adds to the server in service discovery (XEP-0030).
    pub server_features: &'static [&'static str],
    /// Identities that it adds to each account: categories and types.
    pub(crate) account_identities: &'static [(&'static str, &'static str)],
    /// Features that it adds to each account in service discovery.
    pub account_features: &'static [&'static str],
    /// Further features of each account, which other servers have added to the specification.
    pub(crate) account_extensions: &'static [&'static str],
    /// The requests that it handles: the recipient, the namespace of the payload, and the handler.
    pub(crate) requests: &'static [(IqTarget, &'static str, IqHandler)],
    /// The namespaces of the requests on which it depends, if a listener handles them. A component can take those over.
    pub(crate) namespaces: &'static [&'static str],
    /// Refuses stanzas, before anything else handles them.
    pub(crate) guard: Option<StanzaGuard>,
    /// Changes how messages are treated.
    pub(crate) messages: Option<MessageHook>,
    /// The names of its records in the collection `state`, each with the function that restores it.
    pub(crate) records: &'static [(&'static str, RecoverFn)],
    /// Called when a timer fires that the user itself does not handle.
    pub(crate) on_timer: fn(&mut User, Now, UserTimer, &mut Effects),
    /// Called after the account was removed and its data erased. It resets the feature's state, and notifies others.
    pub(crate) on_removed: fn(&mut User, Now, &mut Effects),
    /// True if the feature has nothing in flight. Only then may the user be unloaded.
    pub(crate) is_idle: fn(&User) -> bool,
    /// True if the feature is on for a host. The four fields before also apply while it is off, since the account may
    /// have data from the time when it was on.
    pub(crate) is_enabled: fn(&HostProfile) -> bool,
}

/// Restores a feature's state from the value of a record.
pub(crate) type RecoverFn = fn(&mut User, &[u8]);

/// Refuses a stanza that an account sends or receives. Nothing happens with it, except for the error.
pub(crate) type StanzaGuard = fn(&User, StanzaDirection, &Stanza) -> Option<StanzaError>;

/// Decides how a message is treated that an account sends or receives.
pub(crate) type MessageHook = fn(&User, StanzaDirection, &Stanza) -> MessageHandling;

/// The direction of a message, as the account sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StanzaDirection {
    /// A client of the account sent it.
    Sent,
    /// Somebody sent it to the account.
    Received,
}

impl StanzaDirection {
    /// The direction of a log entry.
    pub(crate) fn from_entry(entry_direction: &EntryDirection) -> Self {
        match entry_direction {
            EntryDirection::Out(_) | EntryDirection::ToSelf(..) => Self::Sent,
            EntryDirection::In(_) | EntryDirection::Groupchat(_) => Self::Received,
        }
    }
}

/// How a message is treated, besides its delivery. The user carries this out.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MessageHandling {
    /// True if the message stays in the log after it is settled.
    pub is_archived: bool,
    /// True if clients that want copies get one.
    pub is_copied: bool,
}

/// The recipient of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IqTarget {
    /// The account, for a request from one of its own clients.
    OwnAccount,
    /// The account, for a request from somebody else.
    Account,
    /// The server.
    Server,
    /// The upload service of a host.
    Uploads,
    /// The file transfer proxy of a host.
    Proxy,
    /// The account, for a request from an operator, or from a session on behalf of its client.
    Operator,
}

impl IqTarget {
    /// The recipient of a request in an account's own name, to the account or to the server.
    pub(crate) fn for_own_request(request: &Stanza, hosts: &Hosts) -> Self {
        match request.to().filter(|to| to.local().is_none()) {
            Some(to) if hosts.is_upload_service(to.domain()) => Self::Uploads,
            Some(to) if hosts.is_proxy(to.domain()) => Self::Proxy,
            Some(_) => Self::Server,
            None => Self::OwnAccount,
        }
    }
}

impl ProtocolFeature {
    /// A specification without any hooks. Its code is in another crate, or spread over this one.
    pub(crate) const fn named(number: &'static str, title: &'static str, version: &'static str) -> Self {
        let specification = (number, title, version);
        Self {
            specification,
            server_features: &[],
            account_identities: &[],
            account_features: &[],
            account_extensions: &[],
            requests: &[],
            namespaces: &[],
            guard: None,
            messages: None,
            records: &[],
            on_timer: |_, _, _, _| {},
            on_removed: |_, _, _| {},
            is_idle: |_| true,
            is_enabled: |_| true,
        }
    }

    /// True if a component handles this specification's requests to a host, so that the server's own features do not
    /// count.
    pub(crate) fn is_delegated(&self, hosts: &Hosts, host: &str) -> bool {
        let namespaces = self.requests.iter().map(|(_, of, _)| of).chain(self.namespaces);
        hosts
            .delegations_of(host)
            .any(|delegation| namespaces.clone().any(|of| **of == *delegation.namespace))
    }
}

/// The few features that see each stanza. The others then cost a message nothing.
static STANZA_FEATURES: LazyLock<Vec<&ProtocolFeature>> = LazyLock::new(|| {
    FEATURES.iter().copied().filter(|feature| feature.guard.is_some() || feature.messages.is_some()).collect()
});

impl User {
    /// The features in `all` that are enabled for this account's host.
    fn features(
        &self,
        all: &'static [&ProtocolFeature],
    ) -> impl Iterator<Item = &'static &'static ProtocolFeature> {
        let host = self.host.as_deref();
        all.iter().filter(move |feature| host.is_some_and(feature.is_enabled))
    }

    /// The error with which a boundary, a ban, a feature or the rule about non-contacts refuses a stanza, if one does.
    pub(crate) fn check_guards(&self, direction: StanzaDirection, stanza: &Stanza) -> Option<StanzaError> {
        if let Some(error) = self.check_boundaries(direction, stanza) {
            return Some(error);
        }
        if direction == StanzaDirection::Sent && self.hosts.is_blocked_by_ban(stanza) {
            return Some(stentor_xmpp::StanzaCondition::Forbidden.into());
        }
        let error =
            self.features(&STANZA_FEATURES).find_map(|feature| feature.guard?(self, direction, stanza));
        if error.is_none() && direction == StanzaDirection::Sent && stanza.kind() == StanzaKind::Iq {
            return self.check_subscription_request(stanza);
        }
        error
    }

    /// The combined decisions of all features about a message.
    pub(crate) fn message_handling(&self, direction: StanzaDirection, stanza: &Stanza) -> MessageHandling {
        let mut all = MessageHandling::default();
        for decide in self.features(&STANZA_FEATURES).filter_map(|feature| feature.messages) {
            let MessageHandling { is_archived, is_copied } = decide(self, direction, stanza);
            all.is_archived |= is_archived;
            all.is_copied |= is_copied;
        }
        all
    }

    /// The handler of a request with this payload.
    pub(super) fn handler(&self, target: IqTarget, namespace: &str) -> Option<IqHandler> {
        if (target, namespace) == (IqTarget::Operator, AdminCommand::NAMESPACE) {
            return Some(super::admin_tasks::handle_request);
        }
        let requests = self.features(FEATURES).flat_map(|feature| feature.requests);
        let mut matching = requests.filter(|(handled_target, handled_namespace, _)| {
            *handled_target == target && *handled_namespace == namespace
        });
        matching.next().map(|(_, _, handler)| *handler)
    }
}
