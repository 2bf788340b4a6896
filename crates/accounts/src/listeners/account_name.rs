//! The name under which the server puts an account on rosters: the one that an administrator has assigned, or else that in
//! its profile. The account sends each change to its subscribers on this server, whose roster items decide whether they
//! follow it. Groups ask for the name themselves.

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResponse, HandlerResult,
    IqRequest, IqTarget, bare_presence,
};
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::profile::{
    NAME_RECORD, contact_name_or_username, contact_name_queries, single_line,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::names::{AssignName, ContactNameRequest, ContactNameUpdate};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaKind};

/// An account's assigned name, and what its subscribers know of its name.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct AccountName {
    /// The name that an administrator has given the account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    assigned: Option<String>,
    /// The name that all subscribers have. Some apps publish the same nickname at each login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sent: Option<String>,
    /// True if the name has to be read and sent. It is stored with the change, so a crash loses no update.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_due: bool,
    #[serde(skip)]
    query_state: NameQuery,
}

/// The state of the store query for the name.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum NameQuery {
    #[default]
    Idle,
    InFlight,
    /// It is in flight, and the name may have changed since it began.
    Outdated,
    /// It is repeated after the next change, or when the account is next loaded.
    Failed,
}

type AccountNameView<'a> = AccountView<'a, AccountName>;

impl AccountListener for AccountName {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(NAME_RECORD, |state, record| *state = stored::decode(record).unwrap_or_default())];

    #[inline]
    fn on_fact(account: &mut AccountNameView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::ProfileChanged if account.assigned.is_none() => account.schedule_update(),
            AccountFact::NodesReplaced(_) => account.forget_sent(),
            AccountFact::BlocklistChanged { addresses, .. } => account.exchange_names(|contact| {
                addresses.contains(contact.as_str()) || addresses.contains(contact.domain())
            }),
            AccountFact::RestrictionChanged => account.exchange_names(|_| true),
            AccountFact::EventEnd { .. } if account.existing_state().is_some_and(|state| state.is_due) => {
                account.query_name();
            }
            _ => {}
        }
    }

    #[inline]
    fn filter_incoming(account: &mut AccountNameView<'_>, stage: FilterStage, stanza: &Stanza) -> FilterStep {
        if stage != FilterStage::Guarded
            || stanza.kind() != StanzaKind::Presence
            || stanza.presence_type() != PresenceType::Probe
        {
            return FilterStep::Continue;
        }
        account.handle_probe(stanza)
    }

    fn handle_iq(
        account: &mut AccountNameView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if iq_target != IqTarget::Operator {
            return None;
        }
        let AssignName { name } = request.decode().ok()?;
        account.assign(name.as_deref().and_then(single_line));
        Some(Ok(HandlerResponse::Empty))
    }
}

impl AccountNameView<'_> {
    fn assign(&mut self, name: Option<String>) {
        if self.assigned == name {
            return;
        }
        self.assigned = name;
        self.store();
        self.schedule_update();
        self.emit(AccountFact::AssignedNameChanged);
    }

    /// Consumes a probe that has a contact's name, or asks for the account's.
    fn handle_probe(&mut self, probe: &Stanza) -> FilterStep {
        let Some(from) = probe.from() else { return FilterStep::Continue };
        if let Some(ContactNameUpdate { name }) = ContactNameUpdate::from_stanza(probe) {
            self.update_account_name(&from.to_bare(), &name);
            return FilterStep::CONSUMED;
        }
        if !ContactNameRequest::is_in(probe) {
            return FilterStep::Continue;
        }
        self.resend(from);
        FilterStep::CONSUMED
    }

    /// Repeats the updates that a block or a restriction may have stopped, to and from the selected contacts.
    fn exchange_names(&mut self, is_selected: impl Fn(&BareJid) -> bool) {
        let items = self.roster().iter().filter(|item| item.follows_account_name() && is_selected(&item.jid));
        let contacts: Vec<BareJid> = items.map(|item| item.jid.clone()).collect();
        for contact in contacts {
            self.request_account_name(&contact);
            self.resend(&contact.to_jid());
        }
    }

    /// Sends the name to a contact who may have missed it.
    fn resend(&mut self, contact: &Jid) {
        if !self.sees_presence(contact) || self.is_blocked(contact) {
            return;
        }
        match self.sent.clone() {
            Some(name) if !self.is_outbox_full() => self.send_name(name, vec![contact.to_bare()]),
            _ => {
                self.forget_sent();
                self.schedule_update();
            }
        }
    }

    fn schedule_update(&mut self) {
        if !self.is_due && self.recipients().next().is_none() {
            // A later contact begins with the name of that time.
            return self.forget_sent();
        }
        self.query_state = match self.query_state {
            NameQuery::InFlight | NameQuery::Outdated => NameQuery::Outdated,
            NameQuery::Idle | NameQuery::Failed => NameQuery::Idle,
        };
        if !std::mem::replace(&mut self.is_due, true) {
            self.store();
        }
    }

    fn forget_sent(&mut self) {
        if self.sent.is_some() {
            self.sent = None;
            self.store();
        }
    }

    /// Reads the name for an update that is due. It runs at the end of an event, after all writes to the profile.
    fn query_name(&mut self) {
        if self.query_state != NameQuery::Idle || self.is_outbox_full() {
            return;
        }
        if self.query(contact_name_queries(), |account, results| account.on_name_read(results)) {
            self.query_state = NameQuery::InFlight;
        }
    }

    fn on_name_read(&mut self, results: Vec<QueryResult>) {
        // The state is also another one if the account was removed meanwhile.
        if std::mem::take(&mut self.query_state) != NameQuery::InFlight {
            return;
        }
        if results.iter().any(|result| matches!(result, QueryResult::Failed(_))) {
            self.query_state = NameQuery::Failed;
            return;
        }
        let name = contact_name_or_username(self.jid(), results);
        if self.sent.as_ref() != Some(&name) {
            let recipients = self.recipients().cloned().collect();
            self.send_name(name.clone(), recipients);
            self.sent = Some(name);
        }
        self.is_due = false;
        self.store();
    }

    /// The subscribers whose roster items may follow the name.
    fn recipients(&self) -> impl Iterator<Item = &BareJid> {
        self.roster().own_subscribers().filter(|contact| {
            contact.local().is_some()
                && self.hosts().get(contact.domain()).is_some()
                && !self.is_blocked(&contact.to_jid())
        })
    }

    fn send_name(&mut self, name: String, recipients: Vec<BareJid>) {
        let update = ContactNameUpdate { name }.to_element();
        let probe = bare_presence(PresenceType::Probe, self.jid().to_jid()).with(&update);
        self.post(recipients.into_iter().map(|contact| {
            let probe = probe.clone().with_to(&contact);
            (EntityKey::User(contact), probe)
        }));
    }

    fn is_outbox_full(&self) -> bool {
        self.delivery().is_full(&self.hosts().limits, &EntityKey::User(self.jid().clone()))
    }

    fn store(&mut self) {
        let record = stored::encode(&**self);
        self.out.put(STATE, NAME_RECORD, record);
    }
}
