//! Push notifications: the clients that can be woken, and when they are.

mod devices;
mod direct;
mod publish;
mod reminders;
mod schedule;
mod xep_0357_push;
mod xep_0492_muted;

use crate::protocol::push::{AboutDevice, Notified};
use crate::protocol::{Internal, Payload};
use crate::transfer::Taken;
use crate::user::{Account, Answer, Asked, Fact, Feature, Listener, Recover, Reply, Request, Wakeable};
use crate::user::{Gate, Step, add_stanza_id, with};
use std::collections::BTreeMap;
use stentor_engine::Record;
use stentor_transfer::Piece;
use stentor_xmpp::{Jid, Stanza, ns};
use xep_0357_push::{PUSHES, Registration};

/// Timers from here on repeat a notification. Smaller ones are the numbers of clients that have to acknowledge.
const AGAIN: u64 = 256;

/// The clients of an account that can be woken.
#[derive(Debug, Default)]
pub(crate) struct Push {
    clients: Vec<Registration>,
    /// The number of the last timer for a notification.
    timers: u32,
    /// True if the stored registrations owe a notification.
    is_owing: bool,
    /// The devices of which the host was told.
    claims: devices::Claims,
    /// At that host: the devices whose mail waits.
    lookups: BTreeMap<String, devices::Lookup>,
}

/// An account with these clients.
type Waking<'a> = Account<'a, Push>;

impl Listener for Push {
    const FEATURES: &[Feature] = &[xep_0357_push::FEATURE];
    const RECORDS: &[(&str, Recover<Self>)] = &[(PUSHES, |push, record| {
        *push = Self::recover(record);
        push.is_owing = !push.is_idle();
    })];

    #[inline]
    fn hear(account: &mut Waking<'_>, fact: Fact<'_>) {
        let at = account.now.unix;
        match fact {
            Fact::ClientsRemoved(is_meant) => account.stop_pushes(is_meant),
            _ if account.clients.is_empty() => {}
            Fact::Stored(id, entry) => {
                let mut message = entry.stanza.clone();
                add_stanza_id(&mut message, account.jid(), &account.ids().text(id));
                account.wake_for(entry.at, &message);
            }
            Fact::Unread { ticket, count } => {
                ticket.parse().into_iter().for_each(|it| account.call_with(it, count))
            }
            Fact::Leaving { .. } => {
                account.clients.clear();
                account.claim_devices();
            }
            Fact::Passed(stanza) => account.wake_for(at, stanza),
            Fact::ClientAwake(name) => account.note_awake(name),
            Fact::ClientExpiring(name) => account.remind(at, name),
            Fact::ClientEnded(name) => account.forget_reminder(name),
            Fact::Answered(None, answer) => match Notified::within(answer) {
                Some(notified) => account.app_answered(at, notified),
                None => account.push_answered(at, answer),
            },
            Fact::EventEnds { is_gathering: false } => account.watch_pushes(at),
            _ => {}
        }
    }

    fn answer(account: &mut Waking<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        match (asked, request.payload.namespace()) {
            (Asked::OwnAccount, ns::PUSH) => Some(xep_0357_push::answer(account, request)),
            (Asked::Operator, ns::PUSH) => Some(Ok(Reply::With(account.report(account.clients())))),
            (Asked::Operator, Notified::NAMESPACE) => Some(with(&account.all_registered())),
            _ => None,
        }
    }

    #[inline]
    fn judge(account: &mut Waking<'_>, gate: Gate, stanza: &Stanza) -> Step {
        let child = (gate == Gate::First).then(|| stanza.child_in(Notified::NAMESPACE)).flatten();
        let about = child.and_then(|(_, child)| AboutDevice::decode(Some(&stanza.element(child))));
        about
            .zip(stanza.from())
            .map_or(Step::Continue, |(about, from)| account.take_mail(about, from.to_bare()))
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.lookups.values().any(|it| it.holds_up(sender))
    }

    fn go_on(account: &mut Waking<'_>, timer: u64) {
        match timer.checked_sub(AGAIN) {
            Some(timer) => account.push_again(account.now.unix, timer as u32),
            None => account.check_awaited(timer as u8),
        }
    }

    fn import(account: &mut Waking<'_>, piece: &Piece, _: &mut Vec<String>) -> Option<Taken> {
        matches!(piece, Piece::Push { .. }).then(|| account.import_push(piece))
    }

    fn export(record: &Record) -> Vec<Piece> {
        xep_0357_push::exported(record)
    }

    fn wakeable(&self) -> Vec<Wakeable<'_>> {
        let described = self.clients.iter().map(|it| Wakeable {
            client: &it.resource,
            service: &it.service,
            is_off: it.is_off,
            woken: it.woken,
            trouble: it.answer.as_ref().and_then(|(_, error)| error.as_deref()),
        });
        described.collect()
    }

    fn is_idle(&self) -> bool {
        self.clients.iter().all(|it| it.owed.is_none())
    }
}
