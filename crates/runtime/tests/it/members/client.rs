//! A session without a socket. It runs on an arbiter of a member.

use super::pair::PairedClusterMember;
use actix::{Actor, ActorContext, Addr, AsyncContext, Context, Handler, Message};
use stentor_engine::{
    AttachRequest, EntityEvent, EntityKey, FromSession, SessionAttachment, SessionKey, StreamEnd, StreamId,
    ToSession,
};
use stentor_runtime::SessionMessage;
use stentor_xmpp::{BareJid, Stanza, StanzaCounter};
use tokio::sync::mpsc;

/// A client under the control of a test.
pub(crate) struct SocketlessClient {
    session: Addr<SessionStubActor>,
    received: mpsc::UnboundedReceiver<String>,
}

impl SocketlessClient {
    /// Logs in at a member with this resource, and sends presence.
    pub(crate) async fn online(member: &PairedClusterMember, user: &str, resource: &'static str) -> Self {
        let mut client = Self::start(member, user, AttachRequest::Bind(resource.into())).await;
        client.receive_until("bound").await;
        client.send("<presence/>").await;
        client.receive_until(&format!("/{resource}'")).await;
        client
    }

    /// Asks a member to resume a stream, and acknowledges nothing.
    pub(crate) async fn resuming(member: &PairedClusterMember, user: &str, stream: StreamId) -> Self {
        Self::start(member, user, AttachRequest::Resume(stream, StanzaCounter::default())).await
    }

    async fn start(member: &PairedClusterMember, user: &str, attach_request: AttachRequest) -> Self {
        let (sender, received) = mpsc::unbounded_channel();
        let (started, address) = tokio::sync::oneshot::channel();
        let user = EntityKey::User(BareJid::parse(user).expect("a JID"));
        member.runtime.spawn_least_loaded(move |_load| {
            let session =
                SessionStubActor { user, attach_request, key: None, attachment: None, output: sender };
            let _ = started.send(session.start());
        });
        Self { session: address.await.expect("it starts"), received }
    }

    /// Sends a stanza.
    pub(crate) async fn send(&self, xml: &str) {
        self.session.send(SendStanza(Stanza::parse(xml).expect("a stanza"))).await.expect("it lives");
    }

    /// Enables stream management, so that the stream can be resumed.
    pub(crate) async fn enable_sm(&mut self, stream: StreamId) {
        self.session.send(EnableSm(stream)).await.expect("it lives");
        self.receive_until("managed").await;
    }

    /// Ends the connection without closing the stream.
    pub(crate) async fn drop_connection(self) {
        self.session.send(DropConnection).await.expect("it lives");
    }

    /// Waits for a message that contains `part`. Returns all messages up to it.
    pub(crate) async fn receive_until(&mut self, part: &str) -> Vec<String> {
        let mut received = Vec::new();
        while !received.last().is_some_and(|last: &String| last.contains(part)) {
            received.push(self.received.recv().await.expect("it lives"));
        }
        received
    }
}

struct SessionStubActor {
    user: EntityKey,
    attach_request: AttachRequest,
    key: Option<SessionKey>,
    attachment: Option<SessionAttachment>,
    output: mpsc::UnboundedSender<String>,
}

#[derive(Message)]
#[rtype(result = "()")]
struct SendStanza(Stanza);

#[derive(Message)]
#[rtype(result = "()")]
struct EnableSm(StreamId);

#[derive(Message)]
#[rtype(result = "()")]
struct DropConnection;

impl SessionStubActor {
    fn send_to_user(&self, event: FromSession) {
        let session = self.key.expect("it has started");
        stentor_runtime::send(self.user.clone(), EntityEvent::Session(session, event));
    }

    fn output(&mut self, message: ToSession) {
        let received = match (message, &mut self.attachment) {
            (ToSession::Bound { attachment, jid }, _) => {
                self.attachment = Some(SessionAttachment::bound(attachment, jid));
                "bound".to_owned()
            }
            (ToSession::Outbound { attachment, stanza, entry, waiting }, Some(own)) => {
                assert_eq!(attachment, own.number());
                own.on_sent(&stanza, entry, waiting, 0);
                String::from_utf8_lossy(&stanza).into_owned()
            }
            (ToSession::ManagementEnabled { resumable, .. }, Some(own)) => {
                own.on_enabled(resumable);
                "managed".to_owned()
            }
            (ToSession::Resumed(resumed), own) => {
                *own = Some(SessionAttachment::resumed(&resumed, 0));
                let resend = resumed.resend.iter().map(|copy| String::from_utf8_lossy(&copy.stanza));
                resend.fold("resumed".to_owned(), |received, stanza| received + &stanza)
            }
            (ToSession::Confirmed { inbound, .. }, Some(own)) => {
                own.confirmed(inbound);
                return;
            }
            (ToSession::Snapshot { snapshot, .. }, Some(own)) => {
                own.set_snapshot(snapshot);
                return;
            }
            (ToSession::Attached { attachment, .. }, Some(own)) => {
                own.on_attached(attachment);
                "attached".to_owned()
            }
            (ToSession::Reattach, own) => {
                let resend = own.as_ref().map(|own| own.attach(None).expect("no message is under way"));
                self.send_to_user(resend.unwrap_or_else(|| self.attach_request.to_event(None)));
                if let Some(key) = self.key {
                    stentor_runtime::on_reattached(key);
                }
                "reattach".to_owned()
            }
            (message, _) => format!("{message:?}"),
        };
        // The receiver is closed when the test has ended.
        let _ = self.output.send(received);
    }
}

impl Actor for SessionStubActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.key = stentor_runtime::new_session(context.address().recipient(), Some(&self.user));
        self.send_to_user(self.attach_request.to_event(None));
    }
}

impl Handler<SessionMessage> for SessionStubActor {
    type Result = ();

    fn handle(&mut self, message: SessionMessage, _: &mut Self::Context) {
        match message {
            SessionMessage::User(message) => self.output(message),
            message => {
                let _ = self.output.send(format!("{message:?}"));
            }
        }
    }
}

impl Handler<SendStanza> for SessionStubActor {
    type Result = ();

    fn handle(&mut self, SendStanza(stanza): SendStanza, _: &mut Self::Context) {
        let event = self.attachment.as_mut().expect("it has a resource").receive(vec![stanza]);
        self.send_to_user(event);
    }
}

impl Handler<EnableSm> for SessionStubActor {
    type Result = ();

    fn handle(&mut self, EnableSm(stream): EnableSm, _: &mut Self::Context) {
        let attachment = self.attachment.as_mut().expect("it has a resource");
        let event = attachment.enable(stream, true, None).expect("for the first time");
        self.send_to_user(event);
    }
}

impl Handler<DropConnection> for SessionStubActor {
    type Result = ();

    fn handle(&mut self, _: DropConnection, context: &mut Self::Context) {
        let attachment = self.attachment.as_ref().expect("it has a resource");
        let session = self.key.expect("it has started");
        stentor_runtime::on_session_end(session, &self.user, attachment, None, StreamEnd::Lost);
        stentor_runtime::remove_session(session);
        context.stop();
    }
}
