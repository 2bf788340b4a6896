//! The data that an account stores about its clients, and the tokens by which they log in (XEP-0484).

use super::Session;
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::sync::Arc;
use std::time::Duration;
use stentor_auth::{AuthBackendError, CredentialLookup};
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_runtime::LoginRecords;
use stentor_runtime::protocol::InternalElement;
use stentor_runtime::protocol::accounts::{
    BeginSession, BeginSessionResponse, DeviceLogin, DeviceLoginResponse, RecordBoundResource,
};
use stentor_stream::{ClientLogin, TokenLookup};
use stentor_xmpp::{BareJid, FullJid, StreamCondition};

/// How long an account may take to store a client's login. Beyond that, the client logs in without a token.
const RECORD_LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// An installation of a client that has identified itself at its login (XEP-0388 2.3).
#[derive(Debug)]
pub(super) struct ClientInstallation {
    id: String,
    /// The suffix of the resources that the server assigns to this installation.
    resource: String,
}

impl Session {
    /// Looks up the stored data of a client that logs in by a token. A token cannot be guessed, so it works even while
    /// another device at the address tries an old password.
    pub(super) fn find_client(&mut self, account: BareJid, id: String, actor: &mut Context<Self>) {
        if let Some(unauthenticated) = &mut self.unauthenticated {
            unauthenticated.end_attempt();
        }
        let records = self.services.runtime.login_records(&account, Some(id.as_str()));
        let providers = &self.services.providers;
        let has_provider = providers.has_provider(account.domain());
        let provider = has_provider.then(|| (Arc::clone(providers), account.clone()));
        let lookup = async move {
            let mut records = records.await?;
            if let Some(client) = &mut records.client {
                let is_admitted = match (&records.credential, provider) {
                    (CredentialLookup::Disabled(_), _) => false,
                    (_, Some((providers, account))) => providers.confirm(account, client.seen).await?,
                    (_, None) => true,
                };
                if !is_admitted {
                    client.expire_tokens();
                }
            }
            Ok(records)
        };
        let on_lookup = move |lookup: Result<LoginRecords, AuthBackendError>, session: &mut Self| {
            match &lookup {
                Ok(records) => session.set_login_basis(account, Some(id), records),
                Err(_) if has_provider => session.exempt_address(),
                Err(_) => {}
            }
            if let Some(stream) = &mut session.stream {
                stream.on_client_lookup(lookup.map(token_lookup), &mut session.output);
            }
        };
        self.await_response(has_provider.then_some(Duration::ZERO), lookup, actor, on_lookup);
    }

    /// Asks the account to store the client's login and its token.
    pub(super) fn record_client(&mut self, login: ClientLogin, actor: &mut Context<Self>) {
        let Some(account) = self.account() else { return };
        self.installation =
            Some(Box::new(ClientInstallation { id: login.id.clone(), resource: login.resource.clone() }));
        let services = Arc::clone(&self.services);
        let credential = match self.login.as_ref().and_then(|progress| progress.basis.as_ref()) {
            Some(basis) if login.token.is_some() => basis.credential.clone().into_account(),
            _ => None,
        };
        let token_expiry = async move {
            let request = login_request(login, credential.map(|credential| credential.digest())).to_iq();
            let reply = services.runtime.request(EntityKey::User(account), EntityCommand::Request(request));
            let Ok(Some(CommandReply::Response(response))) =
                tokio::time::timeout(RECORD_LOGIN_TIMEOUT, reply).await
            else {
                return None;
            };
            DeviceLoginResponse::from_stanza(&response)?.ends
        };
        let task = wrap_future::<_, Self>(token_expiry).map(|ends, session, actor| {
            if let Some(stream) = &mut session.stream {
                stream.on_client_recorded(ends.as_deref());
            }
            session.continue_stream(actor);
        });
        actor.spawn(task);
    }

    /// Reports to the account which installation binds this resource, unless the resource name shows that. Monal
    /// identifies its installation at the login, and then binds a resource of its own choice.
    pub(super) fn record_bound_resource(&mut self, jid: &FullJid, actor: &mut Context<Self>) {
        let Some(ClientInstallation { id, resource }) =
            self.installation.take().map(|installation| *installation)
        else {
            return;
        };
        if !resource.is_empty() && jid.resource().ends_with(&resource) {
            return;
        }
        let request = RecordBoundResource { id, resource: jid.resource().into() }.to_iq();
        let services = Arc::clone(&self.services);
        let user = EntityKey::User(jid.to_bare());
        actor.spawn(wrap_future(async move {
            if services.runtime.request(user, EntityCommand::Request(request)).await.is_none() {
                tracing::warn!(
                    "could not store the resource of a device; removing the device will not end this \
                     session. Use `stentor session kick` to end it"
                );
            }
        }));
    }

    /// Starts the session of a client that requested one in its authentication.
    pub(super) fn begin_session(&mut self, carbons: bool, actor: &mut Context<Self>) {
        let Some(jid) = self.attachment.as_ref().map(|attached| attached.jid().clone()) else { return };
        let request = BeginSession { resource: jid.resource().into(), wants_carbons: carbons }.to_iq();
        let services = Arc::clone(&self.services);
        let response = async move {
            let reply =
                services.runtime.request(EntityKey::User(jid.to_bare()), EntityCommand::Request(request));
            match reply.await {
                Some(CommandReply::Response(response)) => BeginSessionResponse::from_stanza(&response),
                _ => None,
            }
        };
        let task = wrap_future::<_, Self>(response).map(|response, session, actor| {
            match (response, &mut session.stream) {
                (Some(response), Some(stream)) => {
                    stream.on_session_started(response.metadata.as_ref(), &mut session.output)
                }
                // Ends the stream, because the client relies on carbon copies that it would not get.
                _ => session.fail(StreamCondition::InternalServerError),
            }
            session.continue_stream(actor);
        });
        actor.spawn(task);
    }
}

/// The data with which a token is checked. `None` if the account or the installation is unknown.
fn token_lookup(records: LoginRecords) -> Option<TokenLookup> {
    let now = stentor_runtime::now().unix;
    Some(TokenLookup { client: records.client?, credential: records.credential.into_account()?, now })
}

/// Builds the request for the user entity. The token is valid only as long as `credential`.
fn login_request(login: ClientLogin, credential: Option<String>) -> DeviceLogin {
    let ClientLogin { id, software, device, resource, tag, used, token, .. } = login;
    let (token, credential) = token.zip(credential).unzip();
    let (token, mechanism) = token.map(|(number, mechanism)| (number, mechanism.name().into())).unzip();
    let forgets = used.as_ref().is_some_and(|used| used.1);
    let used = used.map(|used| used.0);
    DeviceLogin {
        id,
        software,
        device,
        resource: Some(resource),
        tag,
        used,
        forgets,
        token,
        mechanism,
        credential,
    }
}
