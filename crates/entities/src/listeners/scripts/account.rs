//! The hooks of an account. A host runs `register`, and the `login` of guests.

use super::event_of;
use crate::protocol::Internal;
use crate::protocol::scripts::{Answered, Claims, MayLogIn, MayRegister, ToScripts};
use crate::scripts::{Case, Decision, Hook, RECORD, Runs, Script, Writes};
use crate::state::Verdict;
use crate::stored;
use crate::user::collection::STATE;
use crate::user::{Account, Answer, Asked, Fact, Gate, Listener, Origin, Recover, Reply, Request, Step};
use serde_json::{Value, json};
use std::sync::Arc;
use stentor_engine::Outcome;
use stentor_xmpp::{BareJid, Jid, Kind, MessageType, PresenceType, Stanza, is_guest, ns};
use stentor_xmpp::{Condition, StanzaError};

/// The record with the claims of the token with which the account has last logged in.
const CLAIMS: &str = "claims";
/// Their size. They travel in the request to enter a room.
const CLAIMS_BYTES_MAX: usize = 8 * 1024;

/// What scripts have in an account.
#[derive(Default)]
pub(crate) struct OfAccount {
    runs: Runs,
    claims: Value,
}

type Scripted<'a> = Account<'a, OfAccount>;

impl Listener for OfAccount {
    const RECORDS: &[(&str, Recover<Self>)] = &[
        (RECORD, |it, record| it.runs.recover(record)),
        (CLAIMS, |it, record| {
            it.claims = stored::read::<[Value; 1]>(record).map(|[it]| it).unwrap_or_default()
        }),
    ];

    #[inline]
    fn hear(account: &mut Scripted<'_>, fact: Fact<'_>) {
        match fact {
            _ if account.hosts().scripts.is_empty() => {}
            // Otherwise a script that answers each message would answer its own.
            Fact::Announced(change)
                if change
                    .data
                    .get("from")
                    .and_then(Value::as_str)
                    .is_some_and(|it| account.hosts().serves(it)) => {}
            Fact::Announced(change) => {
                let is_meant = |script: &Script| script.declared.events.contains(&change.kind);
                if account.hosts().scripts.iter().any(|script| is_meant(script)) {
                    account.run(Case {
                        is_meant: &is_meant,
                        ..Case::new(&[Hook::Event], None, event_of(change))
                    });
                }
            }
            Fact::EventEnds { .. } if account.runs.needs_alarm() => {
                let (runs, to) = account.runs_and_writes();
                runs.set_alarm(to);
            }
            _ => {}
        }
    }

    #[inline]
    fn vet(account: &mut Scripted<'_>, message: &mut Stanza, may_repeat: bool) -> Verdict {
        if !account.has(Hook::Sent) || message.is_error() {
            return Verdict::Pass;
        }
        // A message that comes again must not have been counted, or have caused an action.
        if may_repeat {
            let error = StanzaError::new(Condition::ResourceConstraint);
            return Verdict::Refuse(error.with_text("Too many errors wait for your acknowledgement."));
        }
        let decision = account.run(Case::new(&[Hook::Sent], Some(message), account.about(message.to())));
        match (decision.verdict, decision.changed) {
            (Verdict::Pass, Some(changed)) => {
                *message = changed;
                Verdict::Changed
            }
            (verdict, _) => verdict,
        }
    }

    #[inline]
    fn judge(account: &mut Scripted<'_>, gate: Gate, stanza: &Stanza) -> Step {
        match gate {
            Gate::First if stanza.kind() == Kind::Iq && Answered::is_in(stanza) => {
                let waited = Answered::within(stanza).and_then(|answer| account.runs.answered(answer));
                account.answer_request(waited);
                Step::TAKEN
            }
            Gate::Last if account.has(Hook::Received) && account.is_for_scripts(stanza) => {
                match account
                    .run(Case::new(&[Hook::Received], Some(stanza), account.about(stanza.from())))
                    .verdict
                {
                    Verdict::Pass | Verdict::Changed => Step::Continue,
                    Verdict::Refuse(error) => Step::Done(Outcome::Refused(error)),
                    Verdict::Wait => Step::Done(Outcome::Waiting),
                }
            }
            _ => Step::Continue,
        }
    }

    /// Only a room of the account's own host learns the claims.
    fn amend(account: &mut Scripted<'_>, _: usize, stanza: &mut Stanza) {
        let (hosts, domain) = (account.hosts(), account.jid().domain());
        if (account.has(Hook::RoomEnter) || account.has(Hook::RoomCreate))
            && stanza.kind() == Kind::Presence
            && stanza.has_child("x", ns::MUC)
            && stanza.to().is_some_and(|to| hosts.rooms_of(domain) == Some(to.domain()))
            && let Some(claims) = account.claims()
        {
            stanza.push(&Claims { json: claims.to_string() }.to_element());
        }
    }

    fn answer(account: &mut Scripted<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        let namespace = request.payload.namespace();
        let is_declared =
            || account.hosts().script_namespaces(account.jid().domain()).any(|it| it == namespace);
        let is_meant = match asked {
            Asked::Operator => namespace == Claims::NAMESPACE,
            Asked::OwnAccount | Asked::Server => request.origin.client().is_some() && is_declared(),
            Asked::Account | Asked::Uploads | Asked::Proxy => false,
        };
        is_meant.then(|| account.decide_request(request.stanza))
    }

    fn go_on(account: &mut Scripted<'_>, number: u64) {
        let hosts = Arc::clone(account.hosts());
        let (runs, to) = account.runs_and_writes();
        let (timers, waited) = runs.go_on(&hosts, number, to);
        account.answer_request(waited);
        for timer in timers {
            let event = json!({ "type": "timer", "name": timer.name, "data": timer.value, "account": account.jid().as_str() });
            account.run(Case {
                is_meant: &|it| it.name == timer.script,
                ..Case::new(&[Hook::Event], None, event)
            });
        }
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.runs.waits_for(sender)
    }

    fn is_idle(&self) -> bool {
        self.runs.is_idle()
    }
}

impl<'a> Scripted<'a> {
    #[inline]
    fn has(&self, hook: Hook) -> bool {
        self.hosts().has_hook(hook, self.jid().domain())
    }

    fn runs_and_writes(&mut self) -> (&mut Runs, Writes<'_, 'a>) {
        let now = self.now;
        let (state, _, out) = self.split();
        (&mut state.runs, Writes { now, collection: STATE, out })
    }

    fn run(&mut self, case: Case<'_>) -> Decision {
        let (hosts, jid) = (Arc::clone(self.hosts()), self.jid().clone());
        // The next person with this name must inherit nothing.
        let exists = self.standing().exists || jid.local().is_none();
        let (runs, to) = self.runs_and_writes();
        let mut decision = runs.run(&hosts, &jid, case, to);
        if exists {
            let (runs, to) = self.runs_and_writes();
            runs.keep(std::mem::take(&mut decision.changes), to);
        }
        std::mem::take(&mut decision.actions).into_iter().for_each(|action| self.announce(action));
        decision
    }

    /// Those of an earlier provider do not count.
    fn claims(&self) -> Option<&Value> {
        let has_provider = self.hosts().get(self.jid().domain()).is_some_and(|host| host.has_provider);
        Some(&self.claims).filter(|claims| has_provider && !claims.is_null())
    }

    /// A hook's last argument. It describes the account, and says whether `other` is a contact.
    fn about(&self, other: Option<&Jid>) -> Value {
        let contact = other.and_then(|other| self.roster().get(&other.to_bare()));
        json!({
            "account": self.jid().as_str(),
            "age": self.now.unix.saturating_sub(self.created()) / 1_000,
            "groups": self.others().groups(),
            "claims": self.claims(),
            "is_contact": contact.is_some_and(|it| it.subscription.state.is_to() || it.subscription.state.is_from()),
        })
    }

    /// True for what other people send to the account. Rooms have their own hooks.
    fn is_for_scripts(&self, stanza: &Stanza) -> bool {
        let is_content = match stanza.kind() {
            Kind::Message => {
                !matches!(stanza.message_type(), MessageType::Error | MessageType::Groupchat)
                    && !stanza.has_child("event", ns::PUBSUB_EVENT)
            }
            Kind::Presence => stanza.presence_type() == PresenceType::Subscribe,
            Kind::Iq => false,
        };
        let is_own = |from: &Jid| from.bare() == self.jid().as_str() || self.hosts().serves(from.bare());
        is_content && self.standing().exists && stanza.from().is_some_and(|from| !is_own(from))
    }

    fn decide_request(&mut self, request: &Stanza) -> Answer {
        let payload = request.payload();
        let namespace = payload.as_ref().map_or("", |payload| payload.namespace());
        let (hook, about) = match crate::protocol::Payload::decode(payload.as_ref()) {
            Some(ToScripts::Claims(Claims { json })) => return self.keep_claims(&json),
            Some(ToScripts::MayRegister(MayRegister { account, address, is_invited })) => {
                let name = account.split('@').next();
                (
                    Hook::Register,
                    json!({ "account": account, "name": name, "address": address, "is_invited": is_invited }),
                )
            }
            Some(ToScripts::MayLogIn(MayLogIn { account, address, mechanism })) => {
                let is_guest = BareJid::parse(&account).is_ok_and(|it| is_guest(&it));
                let age = if is_guest { 0 } else { self.now.unix.saturating_sub(self.created()) / 1_000 };
                let about = json!({
                    "account": account, "address": address, "mechanism": mechanism, "is_guest": is_guest,
                    "age": age, "groups": self.others().groups(), "claims": self.claims(),
                });
                (Hook::Login, about)
            }
            None => (Hook::Request, self.about(None)),
        };
        let is_meant =
            |it: &Script| hook != Hook::Request || it.declared.namespaces.iter().any(|it| it == namespace);
        let decision = self.run(Case { is_meant: &is_meant, ..Case::new(&[hook], Some(request), about) });
        match (decision.result(), decision.verdict) {
            (_, Verdict::Refuse(error)) => Err(error),
            (_, Verdict::Wait) => Ok(Reply::Itself),
            (result, _) => Ok(result.map_or(Reply::Done, Reply::With)),
        }
    }

    /// Runs a request again that has waited for a web service. The core does that for other stanzas.
    fn answer_request(&mut self, waited: Option<Stanza>) {
        match waited.filter(|stanza| stanza.kind() == Kind::Iq) {
            Some(request) if request.from().is_some_and(|from| from.local().is_none()) => {
                self.serve(Origin::Operator, Asked::Operator, &request);
            }
            Some(request) => {
                let answer = self.decide_request(&request);
                self.answer_later(&request, answer);
            }
            None => {}
        }
    }

    fn keep_claims(&mut self, json: &str) -> Answer {
        let mut claims = stored::read(json.as_bytes()).unwrap_or_default();
        if json.len() > CLAIMS_BYTES_MAX {
            self.out.limit_reached(format!("Scripts get no claims of more than {CLAIMS_BYTES_MAX} bytes."));
            claims = Value::Null;
        }
        if self.claims != claims {
            // In a list, since a claim `v` would pass for the record's version.
            self.out.put(STATE, CLAIMS, stored::write(&[&claims]));
            self.claims = claims;
        }
        Ok(Reply::Done)
    }
}
