//! `stentor check login`: each step of a login. It creates and changes nothing.

use std::time::Instant;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_auth::{Found, Iterations, PlainCheck, ProviderLogin};
use stentor_logins::{Person, Provider, Refusal, Standing, Steps, Unavailable};
use stentor_xmpp::BareJid;

use crate::cli::{Failure, Terminal};
use crate::inputs::{Account, Password};
use crate::providers::{Admission, Gate};
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Identity, Operation, Role, Target,
};

/// Try a login, and show each step
///
/// It creates and changes nothing. The password can also be a token. Without one, it checks all else.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// The account's address, such as juliet@example.org
    pub jid: Account,
    /// Its password or token
    #[command(flatten)]
    #[serde(default, skip_serializing_if = "Password::is_missing")]
    pub password: Password,
}

/// The steps of a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoginReport {
    /// The steps that have succeeded, in order.
    pub steps: Vec<String>,
    /// Why the next step has failed. `None` if none has.
    pub failure: Option<String>,
    /// True if the provider gave no answer. That says nothing about the password.
    pub is_outage: bool,
}

impl Operation for Check {
    // It tells whether a password is right, so the audit log has it. A provider may take two minutes.
    const ABOUT: About = About::new("check.login", Role::Administer, Effect::Discloses).level(1).long();
    type Output = LoginReport;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<LoginReport> {
        let (jid, secret) = (self.jid.0, self.password.password);
        context.expect_served(jid.domain())?;
        context.expect_open(jid.domain())?;
        if secret.is_some() && caller.identity != Identity::Operator {
            context.shares.rates.admit_login_check(caller.holder(), Instant::now())?;
        }
        // The steps name the operator's servers, so a limited caller gets only the verdict.
        let mut steps = if caller.domain.is_some() { Steps::default() } else { Steps::recorded() };
        let result = match context.providers.of(jid.domain()) {
            Some(gate) => match ask_provider(&gate, &jid, secret, &mut steps).await {
                Ok(person) => check_account(context, &jid, &person, &mut steps).await?,
                Err(Refusal::Denied(why)) => Err(Refusal::Denied(caller.provider_reason(why))),
                Err(Refusal::Unavailable(why)) => Err(Unavailable(caller.provider_reason(why)).into()),
            },
            None => check_stored(context, &jid, secret, &mut steps).await?,
        };
        let is_outage = matches!(result, Err(Refusal::Unavailable(_)));
        Ok(LoginReport { steps: steps.take(), failure: result.err().map(|it| it.to_string()), is_outage })
    }

    fn lines(&self, report: &LoginReport) -> Vec<String> {
        let steps = report.steps.iter().map(|step| format!("ok      {step}"));
        steps.chain(report.failure.iter().map(|why| format!("failed  {why}"))).collect()
    }

    fn command(mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.read_password_to_try(&mut self.password, &self.jid)?;
        match terminal.show(&self)? {
            LoginReport { failure: None, .. } => Ok(()),
            LoginReport { is_outage: true, .. } => Err(Failure::new(
                ControlErrorKind::Unavailable,
                "the provider gave no answer; clients are told to try again",
            )),
            LoginReport { .. } => {
                Err(Failure::new(ControlErrorKind::Refused, format!("{} cannot log in so", self.jid)))
            }
        }
    }
}

/// The result of the last step.
type Last = Result<(), Refusal>;

fn denied(reason: &str) -> Answer<Last> {
    Ok(Err(Refusal::Denied(reason.to_owned())))
}

async fn ask_provider(
    gate: &Gate,
    jid: &BareJid,
    secret: Option<String>,
    steps: &mut Steps,
) -> Result<Person, Refusal> {
    steps.note(format_args!("{} checks the logins of {}", gate.provider.noun(), jid.domain()));
    let person = match (secret, &gate.provider) {
        (Some(secret), _) => {
            let login = ProviderLogin {
                domain: jid.domain().to_owned(),
                account: Some(jid.clone()),
                secret: secret.into(),
            };
            gate.identify(&login, steps).await?.1
        }
        (None, provider) => {
            steps.note("no password or token was given, so none is checked");
            if let Provider::Jwt(jwt) = provider {
                jwt.refresh(steps).await?;
            }
            match gate.standing(jid.local().unwrap_or_default(), jid.domain(), steps).await? {
                Standing::Enabled(person) => person,
                Standing::Disabled(reason) => return Err(Refusal::Denied(reason)),
                Standing::Unknown => return Ok(Person::default()),
            }
        }
    };
    let facts = [("name", &person.name), ("id", &person.id)];
    let facts: String =
        facts.iter().filter_map(|(what, it)| Some(format!(", {what} {:?}", it.as_ref()?))).collect();
    steps.note(format_args!("the provider admits {jid}{facts}"));
    Ok(person)
}

/// Says what a login would do with the account.
async fn check_account(context: &Context, jid: &BareJid, person: &Person, steps: &mut Steps) -> Answer<Last> {
    if let Err(error) = context.providers.expect_level() {
        return denied(&error.message);
    }
    let (admission, step) = match context.providers.external_state(jid).await? {
        None if context.providers.is_reserved(jid).await? => (Admission::Reserved, ""),
        None => (Admission::Created, "there is no account yet; the first login creates it"),
        Some(state) if state.is_of_another(person) => (Admission::OtherPerson, ""),
        Some(state) if state.is_suspended => {
            (Admission::Admitted, "the provider had disabled the account; a login enables it")
        }
        Some(state) if state.is_disabled => (Admission::Disabled, ""),
        Some(_) => (Admission::Admitted, "the account exists, and is enabled"),
    };
    if let Some(reason) = admission.obstacle() {
        return denied(reason);
    }
    steps.note(step);
    Ok(Ok(()))
}

/// The steps in a domain without a provider.
async fn check_stored(
    context: &Context,
    jid: &BareJid,
    password: Option<String>,
    steps: &mut Steps,
) -> Answer<Last> {
    steps.note(format_args!("this server checks the logins of {}", jid.domain()));
    let found = context.services.credentials.credential(jid).await.map_err(ControlError::fault)?;
    let credential = match &found {
        Found::Nobody(_) => return denied("there is no such account"),
        Found::Disabled(_) => return denied("the account is disabled"),
        Found::Account(credential) => credential,
    };
    steps.note("the account exists, and is enabled");
    let mechanisms = super::user_list::mechanisms(credential);
    if mechanisms.is_empty() {
        return denied("it has no password; `stentor user passwd` sets one");
    }
    steps.note(format_args!("it has keys for {}", mechanisms.join(", ")));
    let Some(password) = password else {
        steps.note("no password was given, so none is checked");
        return Ok(Ok(()));
    };
    let Ok(password) = stentor_xmpp::prepare_password(&password) else {
        return denied("the password is wrong");
    };
    let secret = context.services.settings.load().secret().clone();
    let check = PlainCheck::new(found, jid, password.into_owned().into(), &secret, Iterations::default());
    if !tokio::task::spawn_blocking(move || check.run()).await.map_err(ControlError::fault)?.is_right() {
        return denied("the password is wrong");
    }
    steps.note("the password is right");
    Ok(Ok(()))
}
