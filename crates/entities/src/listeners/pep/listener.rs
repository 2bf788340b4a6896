//! Where the nodes of an account take part: the facts, stanzas, requests and timers, each with its file.

use super::answers::{Answers, ROUNDS};
use super::followed::FOLLOWED;
use super::rights::{RIGHTS, Rights};
use super::xep_0398_avatars::{self as avatars, AVATAR, METADATA};
use super::{DOUBTED_CLIENTS, Nodes, Pep, ROUND, USAGE, last, relation, transfer, upkeep};
use super::{xep_0049_private_storage as private, xep_0054_vcard as vcard, xep_0163_pep as pep};
use super::{xep_0292_vcard4 as vcard4, xep_0402_bookmarks as bookmarks, xep_0490_displayed as displayed};
use crate::protocol::Internal;
use crate::protocol::nodes::{AskRelation, Bookmark, LastItems, Upkeep};
use crate::pubsub::model::item::{Item, NODES};
use crate::stored;
use crate::transfer::{Stage, Taken};
use crate::user::{
    Answer, Asked, Fact, Feature, Gate, Listener, OPERATION_NODES, Recover, Request, STANDARD_NODES, Step,
    in_turn,
};
use stentor_engine::Collection;
use stentor_transfer::Piece;
use stentor_xmpp::{IqType, Kind, PresenceType, Stanza, ns};

impl Listener for Pep {
    const FEATURES: &[Feature] = &[
        private::FEATURE,
        vcard::FEATURE,
        pep::FEATURE,
        vcard4::FEATURE,
        avatars::FEATURE,
        bookmarks::FEATURE,
        displayed::FEATURE,
    ];
    const RECORDS: &[(&str, Recover<Self>)] = &[
        (USAGE, |pep, record| pep.usage = stored::read(record).unwrap_or_default()),
        (FOLLOWED, |pep, record| *pep.followed = stored::read(record).unwrap_or_default()),
        (ROUNDS, |pep, record| pep.answers = Answers::recover(record)),
        (RIGHTS, |pep, record| pep.rights = Rights::recover(record)),
        (AVATAR, |pep, record| pep.avatar = avatars::read_avatar(record)),
    ];
    const EXPORTED: &[Stage] =
        &[private::EXPORTED, vcard::EXPORTED, transfer::EXPORTED_NODES, transfer::EXPORTED_ITEMS];

    #[inline]
    fn hear(account: &mut Nodes<'_>, fact: Fact<'_>) {
        match fact {
            Fact::Leaving { knows_services } => account.leave_nodes(knows_services),
            Fact::ClientDetached { client, is_closed } => account.with_answers(|answers, clients, out| {
                clients.get(client).into_iter().for_each(|it| answers.stops_asking(it, is_closed, out));
            }),
            Fact::Shown(presence) if presence.presence_type() == PresenceType::Available => {
                account.show_to_nodes(presence)
            }
            Fact::PresenceSent(client) => _ = account.learn_interests(client),
            Fact::Unavailable => account.forget_contacts(),
            Fact::ContactsAsked => account.watch_contacts(),
            Fact::PresenceReceived(presence) => account.learn_from_contact(presence),
            Fact::DomainReturned(domain) => account.doubt_contacts(domain),
            Fact::RosterChanging(contact) => account.relation_changes(contact),
            // XEP-0163 4.3.4: new subscribers get the last items too.
            Fact::Subscribed(contact) => account.sees_contact(contact),
            Fact::Approved(contact) => account.welcome_contact(contact),
            Fact::Answered(Some(client), answer) => _ = account.client_answered(client, answer),
            Fact::Answered(None, answer) => account.contact_answered(answer),
            Fact::NodesReplaced(records) => account.clear_nodes(records),
            Fact::PortionEnds => account.store_imported_node(),
            Fact::EventEnds { .. } => account.tell_nodes(),
            Fact::Retiring if !account.is_idle() => {
                account.with_answers(|answers, _, out| answers.store(out))
            }
            _ => {}
        }
    }

    #[inline]
    fn judge(account: &mut Nodes<'_>, gate: Gate, stanza: &Stanza) -> Step {
        match (gate, stanza.kind()) {
            // The rights of a blocked account also end with it.
            (Gate::First, Kind::Message) => account.take_rights_message(stanza),
            (Gate::Admitted, _) => match account.pass_contacts_event(stanza) {
                Step::Continue => account.take_node_message(stanza),
                done => done,
            },
            (Gate::Last, Kind::Iq) => {
                account.count_node_answer(stanza);
                Step::Continue
            }
            _ => Step::Continue,
        }
    }

    fn amend(account: &mut Nodes<'_>, client: usize, stanza: &mut Stanza) {
        match (stanza.kind(), account.avatar.as_deref()) {
            (Kind::Message, _) => account.take_displayed(stanza),
            (Kind::Iq, _) => account.asks_node(client, stanza),
            (Kind::Presence, Some(hash)) if !avatars::has_no_picture(stanza) => {
                avatars::name_avatar(hash, stanza)
            }
            (Kind::Presence, _) => {}
        }
    }

    fn answer(account: &mut Nodes<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        use Asked::{Account, Operator, OwnAccount};
        let is_of_commands = |node: &str| {
            [ns::COMMANDS, STANDARD_NODES, OPERATION_NODES].iter().any(|it| node.starts_with(it))
        };
        Some(match (asked, request.payload.namespace()) {
            (OwnAccount, ns::DISCO_INFO | ns::DISCO_ITEMS)
                if request.payload.attribute("node").is_some_and(is_of_commands) =>
            {
                return None;
            }
            (OwnAccount, ns::PUBSUB | ns::PUBSUB_OWNER) => pep::by_owner(account, request),
            (Account, ns::PUBSUB | ns::PUBSUB_OWNER) => pep::by_others(account, request),
            (OwnAccount | Account, ns::DISCO_INFO) => {
                account.node_info(request, request.payload.attribute("node")?)
            }
            (OwnAccount | Account, ns::DISCO_ITEMS) if account.sees_presence(request.from) => {
                account.disco_items(request)
            }
            (OwnAccount, ns::PRIVATE) => private::private(request),
            (OwnAccount, ns::VCARD) if request.kind == IqType::Set => in_turn(vcard::set),
            (OwnAccount | Account, ns::VCARD) => vcard::get(account, request),
            (Account, LastItems::NAMESPACE) => last::last_items(account, request),
            (Account, AskRelation::NAMESPACE) => relation::relation(account, request),
            (OwnAccount, Upkeep::NAMESPACE) => in_turn(upkeep::upkeep),
            (Operator, Bookmark::NAMESPACE) => bookmarks::change_for_server(request.decode().ok()?),
            _ => return None,
        })
    }

    fn go_on(account: &mut Nodes<'_>, timer: u64) {
        let now = account.now;
        match timer {
            ROUND => account.with_answers(|answers, _, out| answers.tick(now, out)),
            DOUBTED_CLIENTS => account.end_doubts(),
            _ => account.tend_nodes(),
        }
    }

    fn import(account: &mut Nodes<'_>, piece: &Piece, notes: &mut Vec<String>) -> Option<Taken> {
        account.import_personal(piece, notes).map(|is_own| is_own.then_some(())).transpose()
    }

    fn stores(&self, collection: Collection) -> bool {
        collection == NODES && self.has_nodes()
    }

    fn is_idle(&self) -> bool {
        self.answers.as_ref().is_none_or(|answers| answers.is_idle())
    }
}

impl Nodes<'_> {
    /// The last item of a node has changed. Two nodes also have another form.
    pub(super) fn item_changed(&mut self, node: &str, item: Option<&Item>) {
        match node {
            vcard4::NODE => vcard::replace(item.and_then(Item::payload).is_some(), &mut self.out),
            METADATA => avatars::note_avatar(self, item.and_then(Item::payload).as_ref()),
            _ => {}
        }
    }
}
