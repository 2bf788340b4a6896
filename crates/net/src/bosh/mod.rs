//! BOSH (XEP-0124 1.11.2, XEP-0206 1.4): a stream that is carried by HTTP requests, for clients that cannot use
//! anything else.
//!
//! Behind the requests is an ordinary session, connected by a pipe with WebSocket frames (RFC 7395). BOSH wraps the
//! same documents, one for each element. So a session needs no code for BOSH, and has the same limits as all others.
//!
//! Acknowledgements (9), key sequences (15) and several streams in a session (16) are not implemented. They are for
//! connections without TLS, or for a connection manager with several servers. In a cluster, a session stays at the
//! member where it began. The session's name contains that member, and other members send requests on to it.

mod body;
mod pipe;
mod window;

use crate::limits::PIPE_BYTES;
use crate::session::{Services, Session};
use crate::transport::Transport;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use body::{Body, Condition};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::MemberId;
use stentor_runtime::{NotRelayed, Runtime};
use tokio::sync::{mpsc, oneshot};
use window::Window;

/// Requests that wait for the task of their session, which are more than a client may have at a time.
const REQUESTS_WAITING: usize = 8;

/// A request, and the channel for its answer.
type Asked = (Body, oneshot::Sender<String>);

/// The sessions of clients that use BOSH.
pub struct Bosh {
    services: Arc<Services>,
    runtime: Arc<Runtime>,
    sessions: Mutex<HashMap<String, mpsc::Sender<Asked>>>,
    sessions_max: usize,
}

impl Bosh {
    /// No sessions yet. Beyond `sessions_max`, new ones are refused.
    pub fn new(services: Arc<Services>, runtime: Arc<Runtime>, sessions_max: usize) -> Self {
        Self { services, runtime, sessions: Mutex::default(), sessions_max }
    }

    /// Answers a request of the client at this address. Must run in tokio. It can take as long as the client is
    /// willing to wait.
    pub async fn request(self: &Arc<Self>, address: IpAddr, text: &[u8]) -> String {
        let Some(body) = Body::read(text) else { return body::terminate(Condition::BadRequest) };
        let session = match &body.sid {
            Some(sid) => {
                let session = self.session(sid);
                if session.is_none() {
                    return self.elsewhere(sid, text).await;
                }
                session
            }
            None => match self.begin(address, &body) {
                Ok(session) => Some(session),
                Err(condition) => return body::terminate(condition),
            },
        };
        Self::ask(session, body).await
    }

    /// Answers a request that another member has sent on.
    pub async fn relayed(&self, text: &[u8]) -> String {
        let body = Body::read(text);
        let sid = body.as_ref().and_then(|body| body.sid.as_deref());
        let session = sid.and_then(|sid| self.session(sid));
        match body {
            Some(body) => Self::ask(session, body).await,
            None => body::terminate(Condition::BadRequest),
        }
    }

    /// Sends a request on to the member where its session began.
    async fn elsewhere(&self, sid: &str, text: &[u8]) -> String {
        let administration = &self.services.administration;
        let member = sid.split_once('.').and_then(|(member, _)| u64::from_str_radix(member, 16).ok());
        let member = member.map(MemberId).filter(|member| *member != administration.member());
        let answer = match member {
            Some(member) => administration.relay(member, text).await,
            None => Err(NotRelayed::Gone),
        };
        match answer {
            Ok(answer) => String::from_utf8_lossy(&answer).into_owned(),
            Err(NotRelayed::Gone) => body::terminate(Condition::ItemNotFound),
            // XEP-0124 17.3: the client sends it again.
            Err(NotRelayed::Busy) => body::write(" type='error'", ""),
        }
    }

    async fn ask(session: Option<mpsc::Sender<Asked>>, body: Body) -> String {
        let Some(session) = session else { return body::terminate(Condition::ItemNotFound) };
        let (answer, answered) = oneshot::channel();
        if let Err(mpsc::error::TrySendError::Full(_)) = session.try_send((body, answer)) {
            // XEP-0124 17.3: the session is busy, and the client sends it again.
            return body::write(" type='error'", "");
        }
        answered.await.unwrap_or_else(|_| body::terminate(Condition::ItemNotFound))
    }

    fn session(&self, sid: &str) -> Option<mpsc::Sender<Asked>> {
        self.sessions.lock().get(sid).cloned()
    }

    /// XEP-0124 7: begins a session, with a stream behind it.
    fn begin(self: &Arc<Self>, address: IpAddr, body: &Body) -> Result<mpsc::Sender<Asked>, Condition> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|_| Condition::InternalServerError)?;
        let member = self.services.administration.member().0;
        let sid = format!("{member:x}.{}", URL_SAFE_NO_PAD.encode(random));
        let entered =
            self.services.addresses.enter(address, Instant::now()).ok_or(Condition::PolicyViolation)?;
        let (session, asked) = mpsc::channel(REQUESTS_WAITING);
        let mut sessions = self.sessions.lock();
        if sessions.len() >= self.sessions_max {
            return Err(Condition::PolicyViolation);
        }
        sessions.insert(sid.clone(), session.clone());
        drop(sessions);
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        let services = Arc::clone(&self.services);
        self.runtime.place(move |load| {
            let transport = Transport::Pipe(theirs);
            Session::start_websocket(transport, (Vec::new(), Vec::new()), address, entered, services, load);
        });
        let window = Window::new(sid.clone(), body);
        let bosh = Arc::clone(self);
        tokio::spawn(async move {
            pipe::run(window, ours, asked).await;
            bosh.sessions.lock().remove(&sid);
        });
        Ok(session)
    }
}
