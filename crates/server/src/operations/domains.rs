//! Requests of operators about domains.

use std::time::SystemTime;

use stentor_config::{ProfileConfig, certificate_problems, is_label};
use stentor_entities::{Host, RemovalStep, State};
use stentor_xmpp::prepare_domainpart;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::users::Operator;
use crate::control::{
    ControlError, ControlErrorKind, ControlResponse, DomainAction, DomainEntry, DomainOrder, DomainPage,
};
use crate::domains::Addition;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, DOMAIN_RETRY_PAUSE, DOMAINS_AT_ONCE_MAX};

type Answer = Result<ControlResponse, ControlError>;

fn bad(message: String) -> ControlError {
    ControlError::new(ControlErrorKind::BadRequest, message)
}

fn prepared(domain: &str) -> Result<String, ControlError> {
    prepare_domainpart(domain).map(Into::into).map_err(|_| bad(format!("{domain:?} is no domain")))
}

impl Operator {
    /// Adds domains. `profile` is the one that the order names, if the configuration has it.
    pub(crate) async fn add_domains(&self, order: DomainOrder, profile: Option<ProfileConfig>) -> Answer {
        let Some(profile) = profile else {
            let message = format!("the configuration has no [[profile]] with the name {}", order.profile);
            return Err(ControlError::new(ControlErrorKind::NotFound, message));
        };
        if order.domains.len() > DOMAINS_AT_ONCE_MAX {
            return Err(bad(format!("a request can add {DOMAINS_AT_ONCE_MAX} domains")));
        }
        if order.tenant.as_deref().is_some_and(|tenant| !is_label(tenant)) {
            return Err(bad("a tenant's name has 1 to 63 lower-case letters, digits and -".to_owned()));
        }
        let domains: Vec<_> =
            order.domains.iter().map(|domain| prepared(domain)).collect::<Result<_, _>>()?;
        self.keeper
            .add(Addition { domains: &domains, profile: &profile.name, tenant: order.tenant.as_deref() })
            .await?;
        let check = move || {
            let problem = |domain: &String| {
                let first =
                    certificate_problems(&profile.host(domain), SystemTime::now()).into_iter().next()?;
                Some(format!("clients may refuse the certificate of {domain}: {first}"))
            };
            domains.iter().filter_map(problem).collect()
        };
        Ok(ControlResponse::DomainsAdded(spawn_blocking(check).await.unwrap_or_default()))
    }

    /// Closes, opens or removes a stored domain.
    pub(crate) async fn domain(&self, domain: &str, action: DomainAction) -> Answer {
        let domain = prepared(domain)?;
        match action {
            DomainAction::Close => self.keeper.close(&domain).await?,
            DomainAction::Open => self.keeper.open(&domain).await?,
            DomainAction::Remove { wait } => {
                self.keeper.remove(&domain).await?;
                let state = || Some(self.administration.hosts().domains.stored_host(&domain)?.state);
                while wait && matches!(state(), Some(State::Removing(_))) {
                    sleep(DOMAIN_RETRY_PAUSE).await;
                }
            }
        }
        Ok(ControlResponse::Done)
    }

    /// A page of the domains, as this member knows them.
    pub(crate) fn domains(&self, after: Option<&str>) -> ControlResponse {
        let hosts = self.administration.hosts();
        let listed = hosts.domains.listed().filter(|_| after.is_none()).map(|served| entry(served.host));
        let mut stored = hosts.domains.stored_after(after.unwrap_or_default());
        let entries =
            listed.chain(stored.by_ref().take(CONTROL_PAGE_ENTRIES_MAX).map(|host| entry(host))).collect();
        ControlResponse::Domains(DomainPage { entries, has_more: stored.next().is_some() })
    }
}

fn entry(host: &Host) -> DomainEntry {
    let (state, step) = match host.state {
        State::Adding => ("adding", None),
        State::Open => ("open", None),
        State::Closed | State::Removed => ("closed", None),
        State::Removing(RemovalStep::Accounts) => ("removing", Some("accounts")),
        State::Removing(RemovalStep::Rooms) => ("removing", Some("rooms")),
        State::Removing(RemovalStep::Nodes) => ("removing", Some("nodes")),
        State::Removing(RemovalStep::Services) => ("removing", Some("services")),
    };
    DomainEntry {
        domain: host.domain.to_string(),
        state: state.to_owned(),
        step: step.map(str::to_owned),
        profile: host.profile_name().map(str::to_owned),
        tenant: host.tenant.as_deref().map(str::to_owned),
    }
}

/// Refuses a request that creates something in a domain that is not open.
pub(super) fn expect_open(host: &Host) -> Result<(), ControlError> {
    if host.state == State::Open {
        return Ok(());
    }
    let message =
        format!("{} is not open: `stentor domain list` shows it as {}", host.domain, entry(host).state);
    Err(ControlError::new(ControlErrorKind::Refused, message))
}
