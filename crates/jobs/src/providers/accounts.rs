//! The accounts of a provider's people. Each change is safe to repeat, and is on disk when its answer comes.

use stentor_engine::{Command, FormatLevel, Key, Query, Reply, Rows};
use stentor_entities::protocol::accounts::{Admission as Outcome, Admit, Create, Lapse, Suspend};
use stentor_entities::protocol::{Internal, Payload};
use stentor_entities::user::{
    CREDENTIALS, DISABLED, EXTERNAL, External, collection, is_later, is_name_reserved, is_suspension,
    removed_name,
};
use stentor_logins::Person;
use stentor_xmpp::{BareJid, IqType, Stanza};

use super::Providers;
use crate::requests::understood;
use crate::{Answer, Context, ControlError};

/// What became of a person whom the provider knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The account is new.
    Created,
    /// The account existed, and can be used.
    Admitted,
    /// An operator has disabled it.
    Disabled,
    /// It belongs to an earlier person with this name. It is disabled until an operator removes or enables it.
    OtherPerson,
    /// The name was that of a removed account, or no account may have it.
    Reserved,
}

/// An account, as far as its provider is concerned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalState {
    /// True if a provider has admitted it.
    pub is_external: bool,
    /// The stored record of its person.
    pub person: External,
    /// True if the format level lets the record have the issuer, and the last change of the password.
    pub is_level_3: bool,
    /// True if anybody has disabled it.
    pub is_disabled: bool,
    /// True if that was the provider.
    pub is_suspended: bool,
}

impl ExternalState {
    /// True if the account belongs to an earlier person with this name.
    pub fn is_of_another(&self, person: &Person) -> bool {
        self.person.is_of_another(person.id.as_deref(), Some(&person.issuer))
    }

    /// True if the account has all that the provider says about who the person is.
    pub(super) fn is_linked_to(&self, person: &Person) -> bool {
        let has_issuer = !self.is_level_3 || self.person.issuer.as_ref() == Some(&person.issuer);
        self.is_external && (person.id.is_none() || person.id == self.person.id && has_issuer)
    }

    /// True if the account has yet to learn of the last change of the person's password.
    pub(super) fn lags_behind(&self, person: &Person) -> bool {
        self.is_level_3
            && is_later(person.password_changed.as_deref(), self.person.password_changed.as_deref())
    }

    fn is_up_to_date(&self, person: &Person) -> bool {
        !self.is_disabled && self.is_linked_to(person) && !self.lags_behind(person)
    }
}

impl Providers {
    /// Reads the store, and loads no entity. `None` if there is no account.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn external_state(&self, jid: &BareJid) -> Answer<Option<ExternalState>> {
        let record = |collection, key: &str| Query::Record { collection, key: key.into() };
        let state = |key| record(collection::STATE, key);
        let queries = vec![record(collection::ACCOUNT, CREDENTIALS), state(EXTERNAL), state(DISABLED)];
        let rows = self.administration.read(Key::User(jid.clone()), queries).await;
        let [Rows::Record(account), Rows::Record(external), Rows::Record(disabled)] = &rows[..] else {
            return Err(no_answer());
        };
        let external = external.as_ref().and_then(|record| External::parse(&record.value));
        Ok(account.as_ref().map(|_| ExternalState {
            is_external: external.is_some(),
            person: external.unwrap_or_default(),
            is_level_3: self.is_level_3(),
            is_disabled: disabled.is_some(),
            is_suspended: disabled.as_ref().is_some_and(|record| is_suspension(&record.value)),
        }))
    }

    fn is_level_3(&self) -> bool {
        self.administration.level() >= FormatLevel::V3
    }

    /// True if only an operator may give this name out, or nobody.
    pub async fn is_reserved(&self, jid: &BareJid) -> Answer<bool> {
        // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
        let name = jid.local().filter(|name| stentor_xmpp::prepare_localpart(name).is_ok());
        let Some(name) = name.filter(|_| !stentor_xmpp::is_guest(jid)) else { return Ok(true) };
        match &self.administration.read(Key::User(jid.to_domain()), vec![removed_name(name)]).await[..] {
            [removed @ Rows::Record(_)] => {
                let host = self.administration.hosts().get(jid.domain()).cloned();
                Ok(is_name_reserved(Some(removed), host.as_deref(), Context::now()))
            }
            _ => Err(no_answer()),
        }
    }

    /// Creates the account or marks it, and lifts what the provider has disabled. It writes nothing if nothing changes.
    ///
    /// # Errors
    /// The store has not answered, the account is being imported, or the format level is too low.
    pub async fn admit(&self, jid: &BareJid, person: &Person) -> Answer<Admission> {
        self.admit_with(jid, person, false, false).await
    }

    /// The same, and the account takes this person's id in place of its own.
    ///
    /// # Errors
    /// The same.
    pub async fn relink(&self, jid: &BareJid, person: &Person) -> Answer<Admission> {
        self.admit_with(jid, person, false, true).await
    }

    /// The same as [`Self::admit`], and notes that the person has just shown a signed token.
    pub(super) async fn admit_confirmed(&self, jid: &BareJid, person: &Person) -> Answer<Admission> {
        self.admit_with(jid, person, true, false).await
    }

    async fn admit_with(
        &self,
        jid: &BareJid,
        person: &Person,
        is_confirmed: bool,
        relinks: bool,
    ) -> Answer<Admission> {
        let is_bad = |text: &String| {
            text.len() > crate::limits::PERSON_ID_BYTES_MAX || text.contains(char::is_control)
        };
        if person.id.iter().chain(&person.password_changed).any(is_bad) {
            return Err(ControlError::refused(
                "the provider's id or time for the person is too long, or is no text",
            ));
        }
        let password_changed = person.password_changed.clone().filter(|_| self.is_level_3());
        let issuer = || person.id.as_ref().filter(|_| self.is_level_3()).map(|_| person.issuer.clone());
        match self.external_state(jid).await? {
            Some(state) if !is_confirmed && !relinks && state.is_up_to_date(person) => {
                return Ok(Admission::Admitted);
            }
            Some(_) => {}
            None if self.is_reserved(jid).await? => return Ok(Admission::Reserved),
            None => match self
                .tell(
                    jid,
                    Create {
                        id: person.id.clone(),
                        issuer: issuer(),
                        is_confirmed,
                        is_by_operator: false,
                        password_changed: password_changed.clone(),
                    },
                )
                .await?
            {
                Some(Reply::Done) => {
                    tracing::info!(account = %jid, "created an account for a provider's person");
                    return Ok(Admission::Created);
                }
                // Another login was quicker.
                Some(Reply::Exists) => {}
                _ => {
                    return Err(ControlError::unavailable(
                        "could not create the account; it may be being imported",
                    ));
                }
            },
        }
        let Some(Reply::Answer(answer)) = self
            .tell(
                jid,
                Admit { id: person.id.clone(), issuer: issuer(), is_confirmed, relinks, password_changed },
            )
            .await?
        else {
            return Err(no_answer());
        };
        match Outcome::decode(answer.payload().as_ref()) {
            Some(Outcome::Admitted(_)) => Ok(Admission::Admitted),
            Some(Outcome::Disabled(_)) => Ok(Admission::Disabled),
            Some(Outcome::OtherPerson(_)) => Ok(Admission::OtherPerson),
            _ => Err(no_answer()),
        }
    }

    /// Creates an account for an operator, who may also give out the name of a removed one.
    pub async fn create(&self, jid: &BareJid) -> Answer<()> {
        let reply = self
            .tell(
                jid,
                Create {
                    id: None,
                    issuer: None,
                    is_confirmed: false,
                    is_by_operator: true,
                    password_changed: None,
                },
            )
            .await?;
        understood(&Key::User(jid.clone()), reply).map(drop)
    }

    /// Disables an account for its provider, which ends its sessions, tokens and pushes. Does nothing if there is none,
    /// or if it is disabled. Only the log gets the reason.
    ///
    /// # Errors
    /// The store has not answered, or the format level is too low.
    pub async fn suspend(&self, jid: &BareJid, reason: &str) -> Answer<()> {
        if self.external_state(jid).await?.is_none_or(|state| state.is_disabled) {
            return Ok(());
        }

        self.order(jid, Suspend { reason: Some("the login provider no longer admits this person".into()) })
            .await?;
        tracing::info!(account = %jid, reason, "disabled an account for its provider");
        Ok(())
    }

    /// Ends the sessions of an account that has shown no signed token since this time.
    pub(super) async fn lapse(&self, jid: &BareJid, before: u64) -> Answer<()> {
        self.order(jid, Lapse { before }).await
    }

    async fn order(&self, jid: &BareJid, element: impl Internal) -> Answer<()> {
        match self.tell(jid, element).await? {
            Some(Reply::Answer(answer)) if !answer.is_error() => Ok(()),
            Some(Reply::NotFound) => Ok(()),
            _ => Err(no_answer()),
        }
    }

    /// Refuses to store anything for a provider while an older program may read it.
    pub fn expect_level(&self) -> Answer<()> {
        self.administration
            .level()
            .require(FormatLevel::V2, "a login provider")
            .map_err(ControlError::not_configured)
    }

    async fn tell(&self, jid: &BareJid, element: impl Internal) -> Answer<Option<Reply>> {
        self.expect_level()?;
        let mut request = Stanza::iq(IqType::Set, "provider");
        request.push(&element.to_element());
        Ok(self.administration.ask(Key::User(jid.clone()), Command::Request(request)).await)
    }
}

fn no_answer() -> ControlError {
    ControlError::unavailable("the store did not answer; try again")
}
