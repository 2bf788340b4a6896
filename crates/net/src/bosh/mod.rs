//! BOSH (XEP-0124 1.11.2, XEP-0206 1.4): a stream that is carried by HTTP requests, for clients that cannot use
//! anything else.
//!
//! Behind the requests is an ordinary session, connected by a pipe with WebSocket frames (RFC 7395). BOSH wraps the
//! same documents, one for each element. So a session needs no code for BOSH, and has the same limits as all others.
//!
//! Acknowledgements (9), key sequences (15) and several streams in a session (16) are not implemented. They are for
//! connections without TLS, or for a connection manager with several servers. In a cluster, a session stays at the
//! member where it began. The session id contains that member, and other members relay requests to it.

mod body;
mod pipe;
mod window;

use crate::limits::PIPE_BYTES;
use crate::session::{Session, SessionServices};
use crate::transport::SessionTransport;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use body::{BoshBody, BoshCondition};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::ClusterMemberId;
use stentor_inbound::ConnectionLimiter;
use stentor_runtime::{RelayError, Runtime};
use tokio::sync::{mpsc, oneshot};
use window::BoshRequestWindow;

/// The capacity of the request queue of a session's task. It is more than a client may have open at a time.
const QUEUED_REQUESTS_MAX: usize = 8;

/// A request, and the channel for its response.
type PendingBoshRequest = (BoshBody, oneshot::Sender<String>);

/// The sessions of clients that use BOSH.
pub struct BoshManager {
    services: Arc<SessionServices>,
    runtime: Arc<Runtime>,
    sessions: Mutex<HashMap<String, mpsc::Sender<PendingBoshRequest>>>,
    sessions_max: usize,
    /// The sessions without authentication, which make way for new ones.
    unauthenticated: ConnectionLimiter,
}

impl BoshManager {
    /// Creates a manager without sessions. Sessions beyond `sessions_max` are refused, unless one without
    /// authentication can make way.
    pub fn new(services: Arc<SessionServices>, runtime: Arc<Runtime>, sessions_max: usize) -> Self {
        Self {
            services,
            runtime,
            sessions: Mutex::default(),
            sessions_max,
            unauthenticated: ConnectionLimiter::default(),
        }
    }

    /// Handles a request of the client at this address, and returns the response. Must run in tokio. It can take as
    /// long as the client is willing to wait.
    pub async fn handle_request(self: &Arc<Self>, address: IpAddr, text: &[u8]) -> String {
        let Some(body) = BoshBody::parse(text) else { return body::terminate(BoshCondition::BadRequest) };
        let session = match &body.sid {
            Some(sid) => {
                let session = self.session(sid);
                if session.is_none() {
                    return self.relay(sid, text).await;
                }
                session
            }
            None => match self.create_session(address, &body) {
                Ok(session) => Some(session),
                Err(condition) => return body::terminate(condition),
            },
        };
        Self::send_to_session(session, body).await
    }

    /// Handles a request that another member has relayed, and returns the response.
    pub async fn handle_relayed(&self, text: &[u8]) -> String {
        let body = BoshBody::parse(text);
        let sid = body.as_ref().and_then(|body| body.sid.as_deref());
        let session = sid.and_then(|sid| self.session(sid));
        match body {
            Some(body) => Self::send_to_session(session, body).await,
            None => body::terminate(BoshCondition::BadRequest),
        }
    }

    /// Relays a request to the member where its session began.
    async fn relay(&self, sid: &str, text: &[u8]) -> String {
        let runtime = &self.services.runtime;
        let member = sid.split_once('.').and_then(|(member, _)| u64::from_str_radix(member, 16).ok());
        let member = member.map(ClusterMemberId).filter(|member| *member != runtime.member());
        let response = match member {
            Some(member) => runtime.relay(member, text).await,
            None => Err(RelayError::MemberRemoved),
        };
        match response {
            Ok(response) => String::from_utf8_lossy(&response).into_owned(),
            Err(RelayError::MemberRemoved) => body::terminate(BoshCondition::ItemNotFound),
            // XEP-0124 17.3: the client sends it again.
            Err(RelayError::Busy) => body::write(" type='error'", ""),
        }
    }

    async fn send_to_session(session: Option<mpsc::Sender<PendingBoshRequest>>, body: BoshBody) -> String {
        let Some(session) = session else { return body::terminate(BoshCondition::ItemNotFound) };
        let (sender, receiver) = oneshot::channel();
        if let Err(mpsc::error::TrySendError::Full(_)) = session.try_send((body, sender)) {
            // XEP-0124 17.3: the session is busy, and the client sends it again.
            return body::write(" type='error'", "");
        }
        receiver.await.unwrap_or_else(|_| body::terminate(BoshCondition::ItemNotFound))
    }

    fn session(&self, sid: &str) -> Option<mpsc::Sender<PendingBoshRequest>> {
        self.sessions.lock().get(sid).cloned()
    }

    /// XEP-0124 7: begins a session, with a stream behind it.
    fn create_session(
        self: &Arc<Self>,
        address: IpAddr,
        body: &BoshBody,
    ) -> Result<mpsc::Sender<PendingBoshRequest>, BoshCondition> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|_| BoshCondition::InternalServerError)?;
        let member = self.services.runtime.member().0;
        let sid = format!("{member:x}.{}", URL_SAFE_NO_PAD.encode(random));
        let mut guards =
            self.services.addresses.admit(address, Instant::now()).ok_or(BoshCondition::PolicyViolation)?;
        let (session, requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let mut sessions = self.sessions.lock();
        if sessions.len() >= self.sessions_max && !self.unauthenticated.evict() {
            return Err(BoshCondition::PolicyViolation);
        }
        sessions.insert(sid.clone(), session.clone());
        drop(sessions);
        let permit = self.unauthenticated.add(address);
        let eviction = permit.eviction().clone();
        guards.1.keep_bosh_permit(permit);
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        let services = Arc::clone(&self.services);
        self.runtime.spawn_least_loaded(move |load| {
            let transport = SessionTransport::Pipe(theirs);
            Session::start_websocket(transport, (Vec::new(), Vec::new()), address, guards, services, load);
        });
        let window = BoshRequestWindow::new(sid.clone(), body);
        let bosh = Arc::clone(self);
        tokio::spawn(async move {
            eviction.or_run(pipe::run(window, ours, requests)).await;
            bosh.sessions.lock().remove(&sid);
        });
        Ok(session)
    }
}
