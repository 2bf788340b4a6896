//! The encoding of commands from administrators to a user, and of their replies.

use super::super::WireError;
use super::super::codec::{FrameReader, FrameWriter, RawBytes};
use super::address::WireIpAddress;
use super::{get_stanza, put_stanza};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, EntityCommand, InboundDelivery, LogId, RequestId, SessionInfo};
use stentor_xmpp::{BareJid, FullJid};

const CREATE_ACCOUNT: u8 = 1;
const SET_CREDENTIALS: u8 = 2;
const REMOVE_ACCOUNT: u8 = 3;
const ADD_CONTACT: u8 = 4;
const SESSIONS: u8 = 5;
const DESCRIBE: u8 = 6;
const KICK: u8 = 7;
const FLUSH: u8 = 8;
const DELIVER: u8 = 9;
const PEER_CONNECTED: u8 = 10;
const REQUEST: u8 = 11;
const REMOVE_ARCHIVED: u8 = 12;
const EXPIRE: u8 = 13;

const DONE: u8 = 1;
const NOT_FOUND: u8 = 2;
const EXISTS: u8 = 3;
const FAILED: u8 = 4;
const SESSION_LIST: u8 = 5;
const ACCOUNT_INFO: u8 = 6;
const RESPONSE: u8 = 16;

#[derive(Serialize, Deserialize)]
struct CommandHeader {
    ask: u64,
    tag: u8,
}

#[derive(Serialize, Deserialize)]
struct WireCredentials<'a> {
    #[serde(borrow)]
    credentials: RawBytes<'a>,
    except: Option<&'a str>,
}

#[derive(Serialize, Deserialize)]
struct WireContact<'a> {
    jid: &'a str,
    name: &'a str,
}

#[derive(Serialize, Deserialize)]
struct WireKick<'a> {
    resource: Option<&'a str>,
    text: &'a str,
}

#[derive(Serialize, Deserialize)]
struct WireStreamPosition {
    stream: u64,
    number: u64,
    previous: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct WireSessionInfo<'a> {
    jid: &'a str,
    is_connected: bool,
    priority: Option<i8>,
    is_managed: bool,
    since: u64,
    peer: WireIpAddress,
}

#[derive(Serialize, Deserialize)]
struct WireAccountInfo {
    contacts: u64,
    waiting: u64,
}

pub(super) fn put_command(
    RequestId(request_id): RequestId,
    command: &EntityCommand,
    writer: &mut FrameWriter,
) {
    let tag = match command {
        EntityCommand::CreateAccount(_) => CREATE_ACCOUNT,
        EntityCommand::SetCredentials(..) => SET_CREDENTIALS,
        EntityCommand::RemoveAccount => REMOVE_ACCOUNT,
        EntityCommand::AddContact { .. } => ADD_CONTACT,
        EntityCommand::ListSessions => SESSIONS,
        EntityCommand::Describe => DESCRIBE,
        EntityCommand::Kick(..) => KICK,
        EntityCommand::Flush => FLUSH,
        EntityCommand::Deliver(_) => DELIVER,
        EntityCommand::PeerConnected => PEER_CONNECTED,
        EntityCommand::Request(_) => REQUEST,
        EntityCommand::RemoveArchived(_) => REMOVE_ARCHIVED,
        EntityCommand::Expire => EXPIRE,
    };
    writer.put(&CommandHeader { ask: request_id, tag });
    match command {
        EntityCommand::CreateAccount(credentials) => {
            writer.put(&WireCredentials { credentials: RawBytes(credentials), except: None });
        }
        EntityCommand::SetCredentials(credentials, except) => {
            writer.put(&WireCredentials { credentials: RawBytes(credentials), except: except.as_deref() });
        }
        EntityCommand::Request(stanza) => put_stanza(stanza, writer),
        EntityCommand::AddContact { jid, name } => writer.put(&WireContact { jid: jid.as_str(), name }),
        EntityCommand::Kick(resource, text) => writer.put(&WireKick { resource: resource.as_deref(), text }),
        EntityCommand::Deliver(InboundDelivery { stream, number, previous, stanza }) => {
            writer.put(&WireStreamPosition { stream: *stream, number: *number, previous: *previous });
            put_stanza(stanza, writer);
        }
        EntityCommand::RemoveArchived(ids) => writer.list(ids, |writer, LogId(id)| writer.put(id)),
        EntityCommand::RemoveAccount
        | EntityCommand::ListSessions
        | EntityCommand::Describe
        | EntityCommand::Flush
        | EntityCommand::Expire
        | EntityCommand::PeerConnected => {}
    }
}

pub(super) fn get_command(reader: &mut FrameReader<'_>) -> Result<(RequestId, EntityCommand), WireError> {
    let CommandHeader { ask: request_id, tag } = reader.get()?;
    let command = match tag {
        CREATE_ACCOUNT | SET_CREDENTIALS => {
            let WireCredentials { credentials: RawBytes(credentials), except } = reader.get()?;
            let credentials = Bytes::copy_from_slice(credentials);
            if tag == CREATE_ACCOUNT {
                EntityCommand::CreateAccount(credentials)
            } else {
                EntityCommand::SetCredentials(credentials, except.map(Box::from))
            }
        }
        REMOVE_ACCOUNT => EntityCommand::RemoveAccount,
        ADD_CONTACT => {
            let WireContact { jid, name } = reader.get()?;
            let jid = BareJid::parse(jid).map_err(|_| WireError::Malformed("no address of a contact"))?;
            EntityCommand::AddContact { jid, name: name.to_owned() }
        }
        SESSIONS => EntityCommand::ListSessions,
        DESCRIBE => EntityCommand::Describe,
        KICK => {
            let WireKick { resource, text } = reader.get()?;
            EntityCommand::Kick(resource.map(Box::from), text.to_owned())
        }
        FLUSH => EntityCommand::Flush,
        EXPIRE => EntityCommand::Expire,
        PEER_CONNECTED => EntityCommand::PeerConnected,
        DELIVER => {
            let WireStreamPosition { stream, number, previous } = reader.get()?;
            EntityCommand::Deliver(InboundDelivery { stream, number, previous, stanza: get_stanza(reader)? })
        }
        REQUEST => EntityCommand::Request(get_stanza(reader)?),
        REMOVE_ARCHIVED => EntityCommand::RemoveArchived(reader.list(|reader| Ok(LogId(reader.get()?)))?),
        _ => return Err(WireError::Malformed("no command")),
    };
    Ok((RequestId(request_id), command))
}

pub(super) fn put_reply(RequestId(request_id): RequestId, reply: &CommandReply, writer: &mut FrameWriter) {
    let mut command_header = |tag| writer.put(&CommandHeader { ask: request_id, tag });
    match reply {
        CommandReply::Done => command_header(DONE),
        CommandReply::NotFound => command_header(NOT_FOUND),
        CommandReply::Exists => command_header(EXISTS),
        CommandReply::Failed => command_header(FAILED),
        CommandReply::Sessions(sessions) => {
            command_header(SESSION_LIST);
            writer.list(sessions, put_session);
        }
        CommandReply::Response(stanza) => {
            command_header(RESPONSE);
            put_stanza(stanza, writer);
        }
        CommandReply::Account { contacts, waiting } => {
            command_header(ACCOUNT_INFO);
            writer.put(&WireAccountInfo { contacts: *contacts, waiting: *waiting });
        }
    }
}

pub(super) fn get_reply(reader: &mut FrameReader<'_>) -> Result<(RequestId, CommandReply), WireError> {
    let CommandHeader { ask: request_id, tag } = reader.get()?;
    let reply = match tag {
        DONE => CommandReply::Done,
        NOT_FOUND => CommandReply::NotFound,
        EXISTS => CommandReply::Exists,
        FAILED => CommandReply::Failed,
        RESPONSE => CommandReply::Response(get_stanza(reader)?),
        SESSION_LIST => CommandReply::Sessions(reader.list(get_session)?),
        ACCOUNT_INFO => {
            let WireAccountInfo { contacts, waiting } = reader.get()?;
            CommandReply::Account { contacts, waiting }
        }
        _ => return Err(WireError::Malformed("no reply")),
    };
    Ok((RequestId(request_id), reply))
}

fn put_session(writer: &mut FrameWriter, session: &SessionInfo) {
    writer.put(&WireSessionInfo {
        jid: session.jid.as_str(),
        is_connected: session.is_connected,
        priority: session.priority,
        is_managed: session.is_managed,
        since: session.since,
        peer: WireIpAddress::from_address(session.peer),
    });
}

fn get_session(reader: &mut FrameReader<'_>) -> Result<SessionInfo, WireError> {
    let WireSessionInfo { jid, is_connected, priority, is_managed, since, peer } = reader.get()?;
    let jid = FullJid::parse(jid).map_err(|_| WireError::Malformed("no address of a session"))?;
    let peer = peer.into_address()?;
    Ok(SessionInfo { jid, is_connected, priority, is_managed, since, peer })
}
