//! `stentor check login`: each step of a login. It creates and changes nothing.

use std::time::Instant;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_auth::{CredentialLookup, Iterations, PasswordCheck, PasswordForms, ProviderLogin};
use stentor_entity_core::scripts::ScriptHook;
use stentor_logins::{
    LoginProvider, LoginTrace, ProviderIdentity, ProviderLoginError, ProviderUnavailableError,
    ProviderUserStatus,
};
use stentor_xmpp::BareJid;

use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountJid, PasswordInput};
use crate::providers::{AdmissionOutcome, LimitedProvider};
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Try a login, and show each step
///
/// Nothing is created or changed. The password can also be a token. Without a password, all other steps are
/// still checked.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckLogin {
    /// The account's address, such as juliet@example.org
    pub jid: AccountJid,
    /// The account's password or token
    #[command(flatten)]
    #[serde(default, skip_serializing_if = "PasswordInput::is_missing")]
    pub password: PasswordInput,
}

/// The steps of a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoginReport {
    /// The steps that have succeeded, in order.
    pub steps: Vec<String>,
    /// Why the next step failed. `null` if no step failed.
    pub failure: Option<String>,
    /// True if the provider did not respond. The password may still be correct.
    pub is_outage: bool,
}

impl Operation for CheckLogin {
    // The result reveals whether a password is correct, so the call is audited. A provider may take two minutes.
    const METADATA: OperationMetadata =
        OperationMetadata::new("check.login", AdminRole::Administer, OperationEffect::Discloses)
            .long_running();
    type Output = LoginReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<LoginReport> {
        let jid = self.jid.0;
        let secret = self.password.password;
        context.require_served(jid.domain())?;
        context.require_open(jid.domain())?;
        if secret.is_some() && caller.identity != CallerIdentity::Operator {
            context.quotas.rate_limits.admit_login_check(caller.quota_key(), Instant::now())?;
        }
        // The steps name the operator's servers, so a limited caller gets only the verdict.
        let mut login_trace =
            if caller.domain.is_some() { LoginTrace::default() } else { LoginTrace::recording() };
        let result = match context.providers.for_domain(jid.domain()) {
            Some(gate) => match verify_with_provider(&gate, &jid, secret, &mut login_trace).await {
                Ok(person) => check_account(context, &jid, &person, &mut login_trace).await?,
                Err(ProviderLoginError::Denied(why) | ProviderLoginError::Expired(why)) => {
                    Err(ProviderLoginError::Denied(caller.redact_provider_reason(why)))
                }
                Err(ProviderLoginError::Unavailable(why)) => {
                    Err(ProviderUnavailableError(caller.redact_provider_reason(why)).into())
                }
            },
            None => check_local_credentials(context, &jid, secret, &mut login_trace).await?,
        };
        if result.is_ok() {
            record_login_hooks(context, &jid, &mut login_trace);
        }
        let is_outage = matches!(result, Err(ProviderLoginError::Unavailable(_)));
        Ok(LoginReport {
            steps: login_trace.take(),
            failure: result.err().map(|error| error.to_string()),
            is_outage,
        })
    }

    fn format_output(&self, report: &LoginReport) -> Vec<String> {
        let steps = report.steps.iter().map(|step| format!("ok      {step}"));
        steps.chain(report.failure.iter().map(|why| format!("failed  {why}"))).collect()
    }

    fn failure(&self, report: &LoginReport) -> Option<ControlError> {
        match report {
            LoginReport { failure: None, .. } => None,
            LoginReport { is_outage: true, .. } => Some(ControlError::unavailable(
                "the provider did not respond, so clients are told to try again; check that the provider is \
                 running and reachable",
            )),
            LoginReport { .. } => Some(ControlError::refused(format!(
                "{} cannot log in; see the failed step for the reason",
                self.jid
            ))),
        }
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.read_unvalidated_password(&mut self.password, &self.jid)?;
        cli_session.call_and_print(&self).map(drop)
    }
}

/// The result of the last step.
type LoginStepResult = Result<(), ProviderLoginError>;

fn denied(reason: &str) -> OperationResult<LoginStepResult> {
    Ok(Err(ProviderLoginError::Denied(reason.to_owned())))
}

/// Names the scripts that can still refuse the login. They are not run, because a hook needs the client's network
/// address, and can count attempts or call a web service.
fn record_login_hooks(context: &AdminContext, jid: &BareJid, login_trace: &mut LoginTrace) {
    let hosts = context.hosts();
    for script in hosts.scripts_for(ScriptHook::Login, jid.domain()) {
        let name = &script.name;
        login_trace.record(format_args!(
            "the script {name} is not run here, and can still refuse the login; test it with `stentor script try \
             {name} login`"
        ));
    }
}

async fn verify_with_provider(
    gate: &LimitedProvider,
    jid: &BareJid,
    secret: Option<String>,
    login_trace: &mut LoginTrace,
) -> Result<ProviderIdentity, ProviderLoginError> {
    login_trace.record(format_args!("{} checks the logins of {}", gate.provider.description(), jid.domain()));
    let identity = match (secret, &gate.provider) {
        (Some(secret), _) => {
            let login = ProviderLogin {
                domain: jid.domain().to_owned(),
                account: Some(jid.clone()),
                secret: secret.into(),
            };
            gate.identify(&login, login_trace).await?.1
        }
        (None, provider) => {
            login_trace.record("no password or token was given, so none is checked");
            if let LoginProvider::Jwt(jwt) = provider {
                jwt.refresh(login_trace).await?;
            }
            match gate.account_status(jid.local().unwrap_or_default(), jid.domain(), login_trace).await? {
                ProviderUserStatus::Enabled(identity) => identity,
                ProviderUserStatus::Disabled(reason) => return Err(ProviderLoginError::Denied(reason)),
                ProviderUserStatus::Unknown => return Ok(ProviderIdentity::default()),
            }
        }
    };
    let facts = [("name", &identity.name), ("id", &identity.id)];
    let facts: String =
        facts.iter().filter_map(|(what, value)| Some(format!(", {what} {:?}", value.as_ref()?))).collect();
    login_trace.record(format_args!("the provider accepts {jid}{facts}"));
    Ok(identity)
}

/// Reports what a login would do with the account.
async fn check_account(
    context: &AdminContext,
    jid: &BareJid,
    identity: &ProviderIdentity,
    login_trace: &mut LoginTrace,
) -> OperationResult<LoginStepResult> {
    if let Err(error) = context.providers.check_token_age(jid, identity).await {
        return Ok(Err(error));
    }
    let (admission, step) = match context.providers.external_state(jid).await? {
        None if context.providers.is_reserved(jid).await? => (AdmissionOutcome::Reserved, ""),
        None => (AdmissionOutcome::Created, "there is no account yet; the first login creates it"),
        Some(state) if state.has_other_identity(identity) => (AdmissionOutcome::OtherIdentity, ""),
        Some(state) if state.suspension.is_some() => {
            (AdmissionOutcome::Admitted, "the provider had disabled the account; a login enables it")
        }
        Some(state) if state.is_disabled => (AdmissionOutcome::Disabled, ""),
        Some(_) => (AdmissionOutcome::Admitted, "the account exists, and is enabled"),
    };
    if let Some(reason) = admission.rejection_reason() {
        return denied(reason);
    }
    login_trace.record(step);
    Ok(Ok(()))
}

/// Runs the login steps for a domain without a provider.
async fn check_local_credentials(
    context: &AdminContext,
    jid: &BareJid,
    password: Option<String>,
    login_trace: &mut LoginTrace,
) -> OperationResult<LoginStepResult> {
    login_trace.record(format_args!("this server checks the logins of {}", jid.domain()));
    let lookup = context.services.credentials.credential(jid).await.map_err(ControlError::unexpected)?;
    let credential = match &lookup {
        CredentialLookup::NotFound(_) => return denied("there is no such account"),
        CredentialLookup::Disabled(_) => return denied("the account is disabled"),
        CredentialLookup::Account(credential) => credential,
    };
    login_trace.record("the account exists, and is enabled");
    let mechanisms = crate::operations::people::user_list::mechanisms(credential);
    if mechanisms.is_empty() {
        return denied("the account has no password; `stentor user passwd` sets one");
    }
    login_trace.record(format_args!("the account has credentials for {}", mechanisms.join(", ")));
    let Some(password) = password else {
        login_trace.record("no password was given, so none is checked");
        return Ok(Ok(()));
    };
    let Some(password) = PasswordForms::new(&password) else {
        return denied("the password is wrong");
    };
    let secret = context.services.settings.load().secret().clone();
    let check = PasswordCheck::new(lookup, jid, password, &secret, Iterations::default());
    if !tokio::task::spawn_blocking(move || check.run()).await.map_err(ControlError::unexpected)?.is_valid() {
        return denied("the password is wrong");
    }
    login_trace.record("the password is right");
    Ok(Ok(()))
}
