//! `stentor user`: creates, changes and removes accounts.

use std::time::Instant;
use stentor_entities::protocol::accounts;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Command, Key, Reply};
use stentor_runtime::Chooser;
use stentor_runtime::limits::ASK_TIME;

use crate::cli::{Failure, Terminal};
use crate::inputs::{Account, Password};
use crate::requests::understood;
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Role, Target};

/// Create an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The account's address, such as juliet@example.org
    pub jid: Account,
    /// Its password. An account has none if a provider checks the logins of its domain
    #[command(flatten)]
    #[serde(default, skip_serializing_if = "Password::is_missing")]
    pub password: Password,
    /// Ask for no password, because a provider checks the logins of the domain
    #[arg(long, conflicts_with_all = ["password", "password_stdin"])]
    #[serde(skip)]
    pub no_password: bool,
}

impl Operation for Add {
    const ABOUT: About = About::new("user.add", Role::Administer, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let Self { jid, password, .. } = self;
        context.expect_served(jid.domain())?;
        context.expect_open(jid.domain())?;
        // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
        if let Some(Err(why)) = jid.local().map(stentor_xmpp::prepare_localpart) {
            return Err(ControlError::refused(format!("{jid}: {why}")));
        }
        if password.is_missing() {
            let message =
                format!("the password is missing, and no provider checks the logins of {}", jid.domain());
            context.providers.of(jid.domain()).ok_or_else(|| ControlError::bad_request(message))?;
            return context.providers.create(&jid).await.and(Done::OK);
        }
        context.expect_no_provider(jid.domain())?;
        context.ask(&jid, Command::CreateAccount(keys(context, password).await?)).await?;
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the account is created".to_owned()]
    }

    fn command(mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        // The operator may still want such a name.
        if let Some(other) = self.jid.local().and_then(stentor_xmpp::spelling_elsewhere) {
            let jid = &self.jid;
            let text =
                format!("many other servers turn this name into {other}, so their users cannot reach {jid}");
            terminal.output.warning(&text, None);
        }
        if !self.no_password {
            terminal.read_password(&mut self.password, &self.jid)?;
        }
        terminal.show(&self).map(drop)
    }
}

/// Change an account's password, and end its sessions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Passwd {
    /// The account's address
    pub jid: Account,
    /// The new password
    #[command(flatten)]
    pub password: Password,
}

impl Operation for Passwd {
    const ABOUT: About = About::new("user.passwd", Role::Administer, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        context.expect_no_provider(self.jid.domain())?;
        context.ask(&self.jid, Command::SetCredentials(keys(context, self.password).await?, None)).await?;
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the password is changed".to_owned()]
    }

    fn command(mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.read_password(&mut self.password, &self.jid)?;
        terminal.show(&self).map(drop)
    }
}

/// The credentials for a password.
pub(crate) async fn keys(context: &Context, password: Password) -> Answer<bytes::Bytes> {
    let message = "the password is empty or has characters that no password may have (RFC 8265)";
    let password = password.into_text();
    context
        .administration
        .check_password_length(&password, Chooser::Program)
        .map_err(ControlError::refused)?;
    context.administration.derive(password).await.ok_or_else(|| ControlError::refused(message))
}

/// Disable an account: end its sessions, and refuse further logins
///
/// The account's data stays. Messages to it wait until you enable it again.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Disable {
    /// The account's address
    pub jid: Account,
    /// A text for the account's clients
    #[arg(long)]
    pub reason: Option<String>,
}

impl Operation for Disable {
    const ABOUT: About = About::new("user.disable", Role::Moderate, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        context.tell(&self.jid, accounts::Disable { reason: self.reason }).await?;
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the account is disabled".to_owned()]
    }
}

/// Enable a disabled account again
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Enable {
    /// The account's address
    pub jid: Account,
}

impl Operation for Enable {
    const ABOUT: About = About::new("user.enable", Role::Moderate, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer {
        // If the provider has given the name to another person, this hands the account over with its data.
        if context.providers.external_state(&self.jid).await?.is_some_and(|state| state.is_suspended) {
            caller.expect_administrator("enabling an account that its login provider has disabled")?;
        }
        context.tell(&self.jid, accounts::Enable {}).await?;
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the account is enabled".to_owned()]
    }
}

/// Delete an account with all its data, and end its sessions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Remove {
    /// The account's address
    pub jid: Account,
}

impl Operation for Remove {
    const ABOUT: About = About::new("user.remove", Role::Administer, Effect::Destroys).level(1).long();
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    /// With a long archive, this can take longer than a question may wait for its answer. In that case, asks for the
    /// state of the account, which it answers after the removal. Does not send the removal again, because another
    /// person may have taken the name.
    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let (jid, key) = (&self.jid, Key::User(self.jid.0.clone()));
        let mut command = Command::RemoveAccount;
        let mut is_under_way = false;
        loop {
            let begun = Instant::now();
            match context.administration.ask(key.clone(), command).await {
                None if begun.elapsed() >= ASK_TIME => is_under_way = true,
                Some(Reply::NotFound) if is_under_way => return Done::OK,
                Some(Reply::Account { .. }) => {
                    return Err(ControlError::conflict(format!(
                        "there is an account {jid}: it was not removed, or somebody has made it anew"
                    )));
                }
                reply => return understood(&key, reply).and(Done::OK),
            }
            command = Command::Describe;
        }
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the account is removed".to_owned()]
    }
}

/// Put two accounts on each other's contact lists, so that each sees when the other is online
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Befriend {
    /// The address of one account
    pub jid: Account,
    /// The address of the other account
    pub contact: Account,
}

impl Operation for Befriend {
    const ABOUT: About = About::new("user.befriend", Role::Administer, Effect::Changes).level(1);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
            .and_domain(self.contact.domain())
            .also_changing([&self.contact.0])
            .detail(self.contact.to_string())
    }

    /// Both must exist before either roster is changed.
    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let (jid, contact) = (self.jid.0, self.contact.0);
        if jid == contact {
            return Err(ControlError::refused("an account cannot be its own contact"));
        }
        for account in [&jid, &contact] {
            context.ask(account, Command::Describe).await?;
        }
        for (one, other) in [(&jid, &contact), (&contact, &jid)] {
            let name = other.local().unwrap_or_else(|| other.domain()).to_owned();
            context.ask(one, Command::AddContact { jid: other.clone(), name }).await?;
        }
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["they are now on each other's contact lists".to_owned()]
    }
}
