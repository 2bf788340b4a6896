//! The PEP listener of an account. It dispatches facts, stanzas, requests and timers to the sibling modules.

use super::followed::FOLLOWED_RECORD;
use super::publish_tracker::{PublishTracker, ROUNDS_RECORD};
use super::rights::{NodeGrants, RIGHTS_RECORD};
use super::xep_0398_avatars::{self as avatars, METADATA_NODE};
use super::{
    PepListener, PepView, ROUND_TIMER, SUSPECT_CLIENTS_TIMER, USAGE_RECORD, last_items, maintenance, read,
    relation, transfer, xep_0049_private_storage as private, xep_0054_vcard as vcard, xep_0163_pep as pep,
    xep_0292_vcard4 as vcard4, xep_0402_bookmarks as bookmarks, xep_0490_displayed as displayed,
};
use crate::user::{
    AccountFact, AccountListener, FilterStage, FilterStep, HandlerResult, IqRequest, IqTarget,
    ProtocolFeature, exclusive,
};
use stentor_engine::Collection;
use stentor_entity_core::account_model::profile::{AVATAR_RECORD, NICK_NODE};
use stentor_entity_core::node_model::item::{ItemRecord, NODES};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{
    GetRosterRelation, LastItemsRequest, PepMaintenance, SetBookmark,
};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_entity_core::{OPERATION_NODES, STANDARD_NODES};
use stentor_transfer::TransferRecord;
use stentor_xmpp::{IqType, Jid, PresenceType, Stanza, StanzaKind, ns};

impl AccountListener for PepListener {
    const FEATURES: &[ProtocolFeature] = &[
        private::FEATURE,
        vcard::FEATURE,
        pep::FEATURE,
        vcard4::FEATURE,
        avatars::FEATURE,
        bookmarks::FEATURE,
        displayed::FEATURE,
    ];
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (USAGE_RECORD, |pep, record| pep.usage = stored::decode(record).unwrap_or_default()),
        (FOLLOWED_RECORD, |pep, record| *pep.followed = stored::decode(record).unwrap_or_default()),
        (ROUNDS_RECORD, |pep, record| pep.publish_tracker = PublishTracker::recover(record)),
        (RIGHTS_RECORD, |pep, record| pep.rights = NodeGrants::recover(record)),
        (AVATAR_RECORD, |pep, record| pep.avatar = avatars::read_avatar(record)),
    ];
    const EXPORTED: &[ExportStage] =
        &[private::EXPORTED, vcard::EXPORTED, transfer::EXPORTED_NODES, transfer::EXPORTED_ITEMS];

    #[inline]
    fn on_fact(account: &mut PepView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::Removing { knows_services } => account.leave_nodes(knows_services),
            AccountFact::ClientDetached { client, is_closed } => {
                account.with_publish_tracker(|tracker, clients, out| {
                    if let Some(resource) = clients.get(client) {
                        tracker.on_disconnect(resource, is_closed, out);
                    }
                })
            }
            AccountFact::PresenceBroadcast(presence)
                if presence.presence_type() == PresenceType::Available =>
            {
                account.send_presence_to_nodes(presence);
                account.on_initial_presence(presence);
            }
            AccountFact::PresenceSent(client) => _ = account.discover_interests(client),
            AccountFact::Unavailable => account.forget_contacts(),
            AccountFact::ProbingContacts => account.watch_contacts(),
            AccountFact::PresenceReceived(presence) => account.on_contact_presence(presence),
            AccountFact::DomainReachable(domain) => account.mark_contacts_suspect(domain),
            AccountFact::RemoteClientsRestored(clients) if !clients.is_empty() => {
                account.restore_contact_clients(clients)
            }
            AccountFact::RosterChanging(contact) => {
                account.before_relation_change(contact);
                account.record_changing_contact(contact);
            }
            // XEP-0163 4.3.4: new subscribers get the last items too.
            AccountFact::Subscribed(contact) => account.on_subscribed_to_contact(contact),
            AccountFact::Approved(contact) => account.send_last_to_contact(contact),
            AccountFact::IqResponse(Some(client), response) => _ = account.on_caps_response(client, response),
            AccountFact::IqResponse(None, response) => account.on_contact_caps_response(response),
            AccountFact::NodesReplaced(records) => account.clear_nodes(records),
            AccountFact::ImportBatchEnd => account.store_imported_node(),
            AccountFact::EventEnd { .. } => {
                account.notify_nodes();
                account.check_changed_contacts();
            }
            AccountFact::Retiring if !account.is_idle() => {
                account.with_publish_tracker(|tracker, _, out| tracker.store(out))
            }
            _ => {}
        }
    }

    fn remote_clients(&self) -> Vec<&Jid> {
        self.known_clients().collect()
    }

    #[inline]
    fn filter_incoming(account: &mut PepView<'_>, filter_stage: FilterStage, stanza: &Stanza) -> FilterStep {
        match (filter_stage, stanza.kind()) {
            // The rights of a blocked account also end with it.
            (FilterStage::First, StanzaKind::Message) => account.handle_rights_message(stanza),
            // A node keeps its subscribers when its host bans one of them.
            (FilterStage::Admitted, _) if account.hosts().leaks_to_banned(stanza) => FilterStep::CONSUMED,
            (FilterStage::Admitted, _) => match account.forward_contact_event(stanza) {
                FilterStep::Continue => account.handle_node_message(stanza),
                done => done,
            },
            (FilterStage::Last, StanzaKind::Iq)
                if stanza.is_error() && stanza.id() == Some(last_items::REQUEST_ID) =>
            {
                FilterStep::CONSUMED
            }
            (FilterStage::Last, StanzaKind::Iq) => {
                account.record_node_response(stanza);
                FilterStep::Continue
            }
            _ => FilterStep::Continue,
        }
    }

    fn rewrite_outgoing(account: &mut PepView<'_>, client: usize, stanza: &mut Stanza) {
        match (stanza.kind(), account.avatar.as_deref()) {
            (StanzaKind::Message, _) => account.extract_displayed_marker(stanza),
            (StanzaKind::Iq, _) => account.amend_node_request(client, stanza),
            (StanzaKind::Presence, Some(hash)) if !avatars::has_no_avatar(stanza) => {
                avatars::add_avatar_hash(hash, stanza)
            }
            (StanzaKind::Presence, _) => {}
        }
    }

    fn handle_iq(
        account: &mut PepView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        use IqTarget::{Account, Operator, OwnAccount};
        let is_command_node = |node: &str| {
            [ns::COMMANDS, STANDARD_NODES, OPERATION_NODES].iter().any(|prefix| node.starts_with(prefix))
        };
        Some(match (iq_target, request.payload.namespace()) {
            (OwnAccount, ns::DISCO_INFO | ns::DISCO_ITEMS)
                if request.payload.attribute("node").is_some_and(is_command_node) =>
            {
                return None;
            }
            (OwnAccount, ns::PUBSUB | ns::PUBSUB_OWNER) => pep::handle_owner_request(account, request),
            (Account, ns::PUBSUB | ns::PUBSUB_OWNER) => pep::handle_other_request(account, request),
            (OwnAccount | Account, ns::DISCO_INFO) => {
                account.node_info(request, request.payload.attribute("node")?)
            }
            (OwnAccount | Account, ns::DISCO_ITEMS) if account.sees_presence(request.from) => {
                account.disco_items(request)
            }
            (Account, ns::DISCO_ITEMS) if account.status().exists => {
                read::disco_items_for_non_contact(request, request.payload.attribute("node")?)
            }
            (OwnAccount, ns::PRIVATE) => private::handle_request(request),
            (OwnAccount, ns::VCARD) if request.kind == IqType::Set => exclusive(vcard::handle_set),
            (OwnAccount | Account, ns::VCARD) => vcard::handle_get(account, request),
            (Account, LastItemsRequest::NAMESPACE) => last_items::handle_last_items(account, request),
            (Account, GetRosterRelation::NAMESPACE) => relation::relation(account, request),
            (OwnAccount, PepMaintenance::NAMESPACE) => exclusive(maintenance::run_maintenance),
            (Operator, SetBookmark::NAMESPACE) => bookmarks::change_for_server(request.decode().ok()?),
            _ => return None,
        })
    }

    fn on_timer(account: &mut PepView<'_>, timer: u64) {
        match timer {
            ROUND_TIMER => account.with_publish_tracker(|tracker, _, out| tracker.tick(out)),
            SUSPECT_CLIENTS_TIMER => account.expire_suspect_clients(),
            _ => account.start_maintenance(),
        }
    }

    fn import(
        account: &mut PepView<'_>,
        record: &TransferRecord,
        notes: &mut Vec<String>,
    ) -> Option<ImportResult> {
        account.import_personal(record, notes).map(|is_own| is_own.then_some(())).transpose()
    }

    fn stores(&self, collection: Collection) -> bool {
        collection == NODES && self.has_nodes()
    }

    fn is_idle(&self) -> bool {
        self.publish_tracker.as_ref().is_none_or(|publish_tracker| publish_tracker.is_idle())
    }
}

impl PepView<'_> {
    /// Reports that the items or the configuration of a node have changed, if it has the account's names.
    pub(super) fn report_profile_change(&mut self, node: &str) {
        if matches!(node, NICK_NODE | vcard4::NODE) {
            self.emit(AccountFact::ProfileChanged);
        }
    }

    /// Handles a change of a node's last item. The vCard4 and avatar nodes also have a legacy form.
    pub(super) fn on_item_changed(&mut self, node: &str, item: Option<&ItemRecord>) {
        match node {
            vcard4::NODE => vcard::set_replaced(item.and_then(ItemRecord::payload).is_some(), &mut self.out),
            METADATA_NODE => avatars::record_avatar(self, item.and_then(ItemRecord::payload).as_ref()),
            _ => {}
        }
    }
}
