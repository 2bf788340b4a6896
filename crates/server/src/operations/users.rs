//! Requests on the control socket about accounts, sessions and the store.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use stentor_auth::{Credentials, Hash};
use stentor_engine::{Command, Key, LogId, Reply, SessionInfo};
use stentor_entities::Archived;
use stentor_runtime::Administration;
use stentor_runtime::limits::ASK_TIME;
use stentor_xmpp::{BareJid, FullJid, Jid};

use super::{archives, devices, domains, members, rooms};
use crate::control::{
    BackupReport, ControlError, ControlErrorKind, ControlResponse, DeviceAction, Password, RoomAction,
    RoomPage, SessionEntry, SessionPage, UserDetails, UserPage,
};
use crate::domains::Keeper;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_PAGE};

type Answer = Result<ControlResponse, ControlError>;

fn error(kind: ControlErrorKind, message: impl Into<String>) -> ControlError {
    ControlError::new(kind, message)
}

/// Carries out requests about accounts, sessions and the store.
pub(crate) struct Operator {
    pub(super) administration: Administration,
    credentials: Arc<dyn Credentials>,
    pub(super) keeper: Arc<Keeper>,
}

impl Operator {
    pub(crate) fn new(
        administration: Administration,
        credentials: Arc<dyn Credentials>,
        keeper: Arc<Keeper>,
    ) -> Self {
        Self { administration, credentials, keeper }
    }

    async fn ask(&self, jid: &BareJid, command: Command) -> Result<Reply, ControlError> {
        Self::understood(jid, self.administration.ask(Key::User(jid.clone()), command).await)
    }

    /// Turns an account's answer into a result.
    fn understood(jid: &BareJid, reply: Option<Reply>) -> Result<Reply, ControlError> {
        match reply {
            None | Some(Reply::Failed) => {
                Err(error(ControlErrorKind::Fault, "the server could not carry it out; its log says why"))
            }
            Some(Reply::NotFound) => {
                Err(error(ControlErrorKind::NotFound, format!("there is no account {jid}")))
            }
            Some(Reply::Exists) => {
                Err(error(ControlErrorKind::Conflict, format!("there is an account {jid} already")))
            }
            Some(reply) => Ok(reply),
        }
    }

    async fn keys(&self, password: Password) -> Result<bytes::Bytes, ControlError> {
        let refused = || {
            let message = "the password is empty or has characters that no password may have (RFC 8265)";
            error(ControlErrorKind::Refused, message)
        };
        self.administration.derive(password.0).await.ok_or_else(refused)
    }

    /// Refuses a request about a domain that is not served.
    pub(crate) fn expect_served(&self, domain: &str) -> Result<(), ControlError> {
        let hosts = self.administration.hosts();
        if hosts.get(domain).is_some() {
            return Ok(());
        }
        let message =
            format!("{domain} is not served here; `stentor domain list` shows the domains that are");
        Err(error(ControlErrorKind::NotFound, message))
    }

    /// Refuses to create something at a served domain whose host is not open.
    fn expect_open(&self, domain: &str) -> Result<(), ControlError> {
        self.administration
            .hosts()
            .domains
            .find(domain)
            .map_or(Ok(()), |served| domains::expect_open(served.host))
    }

    /// The key of the entity for this account or room.
    pub(crate) fn key_of(&self, jid: &BareJid) -> Result<Key, ControlError> {
        if self.administration.hosts().has_rooms(jid.domain()) {
            return Ok(Key::Room(jid.clone()));
        }
        self.expect_served(jid.domain())?;
        Ok(Key::User(jid.clone()))
    }

    /// Creates an account.
    pub(crate) async fn add(&self, jid: BareJid, password: Password) -> Answer {
        self.expect_served(jid.domain())?;
        self.expect_open(jid.domain())?;
        // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
        if let Some(Err(why)) = jid.local().map(stentor_xmpp::prepare_localpart) {
            return Err(error(ControlErrorKind::Refused, format!("{jid}: {why}")));
        }
        let keys = self.keys(password).await?;
        self.ask(&jid, Command::CreateAccount(keys)).await?;
        Ok(ControlResponse::Done)
    }

    /// Changes a password.
    pub(crate) async fn change_password(&self, jid: BareJid, password: Password) -> Answer {
        let keys = self.keys(password).await?;
        self.ask(&jid, Command::SetCredentials(keys, None)).await?;
        Ok(ControlResponse::Done)
    }

    /// Disables an account.
    pub(crate) async fn disable(&self, jid: BareJid, reason: Option<String>) -> Answer {
        devices::disable(&self.administration, jid, reason).await
    }

    /// Enables a disabled account.
    pub(crate) async fn enable(&self, jid: BareJid) -> Answer {
        devices::enable(&self.administration, jid).await
    }

    /// Removes an account. With a long archive, this can take longer than a question may wait for its answer. In that
    /// case, asks for the state of the account, which it answers after the removal. Does not send the removal again,
    /// because another person may have taken the name.
    pub(crate) async fn remove(&self, jid: BareJid) -> Answer {
        let mut command = Command::RemoveAccount;
        let mut is_under_way = false;
        loop {
            let begun = Instant::now();
            match self.administration.ask(Key::User(jid.clone()), command).await {
                None if begun.elapsed() >= ASK_TIME => is_under_way = true,
                Some(Reply::NotFound) if is_under_way => return Ok(ControlResponse::Done),
                Some(Reply::Account { .. }) => {
                    let message = format!(
                        "there is an account {jid}: it was not removed, or somebody has made it anew"
                    );
                    return Err(error(ControlErrorKind::Conflict, message));
                }
                reply => return Self::understood(&jid, reply).map(|_| ControlResponse::Done),
            }
            command = Command::Describe;
        }
    }

    /// Puts two accounts on each other's rosters. Both must exist before either roster is changed.
    pub(crate) async fn befriend(&self, jid: BareJid, contact: BareJid) -> Answer {
        if jid == contact {
            return Err(error(ControlErrorKind::Refused, "an account cannot be its own contact"));
        }
        for account in [&jid, &contact] {
            self.ask(account, Command::Describe).await?;
        }
        for (one, other) in [(&jid, &contact), (&contact, &jid)] {
            let name = other.local().unwrap_or_else(|| other.domain()).to_owned();
            self.ask(one, Command::AddContact { jid: other.clone(), name }).await?;
        }
        Ok(ControlResponse::Done)
    }

    /// Ends sessions.
    pub(crate) async fn kick(&self, jid: Jid, reason: Option<String>) -> Answer {
        let text = reason.unwrap_or_else(|| "ended by an administrator".to_owned());
        let user = jid.to_bare();
        let resource = jid.resource().map(Into::into);
        let before = self.sessions_of(&user).await?;
        let ended = before.iter().filter(|info| jid.is_bare() || jid == info.jid).count() as u64;
        if ended == 0 {
            return Err(error(ControlErrorKind::NotFound, format!("there is no session of {jid}")));
        }
        self.ask(&user, Command::Kick(resource, text)).await?;
        Ok(ControlResponse::Kicked(ended))
    }

    async fn sessions_of(&self, jid: &BareJid) -> Result<Vec<SessionInfo>, ControlError> {
        match self.ask(jid, Command::Sessions).await? {
            Reply::Sessions(sessions) => Ok(sessions),
            _ => Ok(Vec::new()),
        }
    }

    /// A page of the accounts of one host, or of all.
    pub(crate) async fn list(&self, host: Option<String>, after: Option<BareJid>) -> Answer {
        if let Some(host) = &host {
            self.expect_served(host)?;
        }
        let owners = self.administration.accounts(host.as_deref(), after, CONTROL_PAGE_ENTRIES_MAX + 1).await;
        let owners = owners.map_err(|fault| error(ControlErrorKind::Fault, fault.to_string()))?;
        let has_more = owners.len() > CONTROL_PAGE_ENTRIES_MAX;
        let owners = owners.iter().take(CONTROL_PAGE_ENTRIES_MAX);
        let accounts: Vec<_> = owners.filter_map(|owner| BareJid::parse(&owner.address).ok()).collect();
        let sessions = members::count_sessions(&self.administration, &accounts).await;
        // All questions wait at the same time, so that the store answers many in one statement.
        let read = |(jid, sessions)| {
            let administration = self.administration.clone();
            tokio::spawn(async move { super::activity::entry(&administration, jid, sessions).await })
        };
        let reading: Vec<_> = accounts.into_iter().zip(sessions).map(read).collect();
        let mut entries = Vec::with_capacity(reading.len());
        for entry in reading {
            entries.push(entry.await.map_err(|fault| error(ControlErrorKind::Fault, fault.to_string()))??);
        }
        Ok(ControlResponse::Users(UserPage { entries, has_more }))
    }

    /// One account.
    pub(crate) async fn show(&self, jid: BareJid) -> Answer {
        let details = self.ask(&jid, Command::Describe).await?;
        let Reply::Account { contacts, waiting } = details else {
            return Err(error(ControlErrorKind::NotFound, format!("there is no account {jid}")));
        };
        let sessions = self.sessions_of(&jid).await?;
        let disabled = devices::disabled(&self.administration, &jid).await?;
        let credential = self.credentials.credential(&jid).await;
        let credential = credential.map_err(|fault| error(ControlErrorKind::Fault, fault.to_string()))?;
        let mechanisms = credential.into_account().map_or_else(Vec::new, |credential| {
            let named = [
                (Hash::Sha512, "SCRAM-SHA-512"),
                (Hash::Sha256, "SCRAM-SHA-256"),
                (Hash::Sha1, "SCRAM-SHA-1"),
            ];
            named
                .into_iter()
                .filter(|(hash, _)| credential.has(*hash))
                .map(|(_, name)| name.to_owned())
                .collect()
        });
        Ok(ControlResponse::User(UserDetails {
            jid,
            disabled,
            mechanisms,
            contacts,
            offline_messages: waiting,
            sessions: sessions.iter().map(entry).collect(),
        }))
    }

    /// A page of the sessions: of one user, or of all that some member has loaded.
    pub(crate) async fn sessions(&self, user: Option<BareJid>, after: Option<FullJid>) -> Answer {
        let mut entries = Vec::new();
        let is_named = user.is_some();
        let mut is_last = is_named;
        // The previous page may have ended in the middle of a user's sessions.
        let mut behind = user.or_else(|| after.as_ref().map(FullJid::to_bare));
        let mut users: Vec<_> = behind.iter().cloned().collect();
        loop {
            for user in &users {
                let mut sessions = match self.sessions_of(user).await {
                    // Some loaded users have no account. They were only loaded because of a request.
                    Err(error) if error.kind == ControlErrorKind::NotFound && !is_named => continue,
                    sessions => sessions?,
                };
                if let Some(after) = after.as_ref().filter(|after| after.to_bare() == *user) {
                    sessions.retain(|info| info.jid > *after);
                }
                sessions.sort_by(|one, other| one.jid.cmp(&other.jid));
                if entries.len() + sessions.len() > CONTROL_PAGE_ENTRIES_MAX {
                    sessions.truncate(CONTROL_PAGE_ENTRIES_MAX - entries.len());
                    entries.extend(sessions.iter().map(entry));
                    return Ok(ControlResponse::Sessions(SessionPage { entries, has_more: true }));
                }
                entries.extend(sessions.iter().map(entry));
            }
            if is_last {
                return Ok(ControlResponse::Sessions(SessionPage { entries, has_more: false }));
            }
            users = members::loaded(&self.administration, behind, LOADED_PAGE).await?;
            is_last = users.len() < LOADED_PAGE;
            behind = users.last().cloned();
        }
    }

    /// A page of an account's archive.
    pub(crate) async fn archive(&self, jid: BareJid, after: u64) -> Answer {
        self.ask(&jid, Command::Describe).await?;
        let account = Key::User(jid);
        let (rows, has_more) =
            archives::read(&self.administration, account, LogId(after), LogId::END).await?;
        Ok(ControlResponse::Archive(archives::page(&rows, has_more)))
    }

    /// Removes messages from an account's archive: those before a time, or all.
    pub(crate) async fn delete_archive(&self, jid: BareJid, before: Option<&str>) -> Answer {
        let end = match before.map(stentor_entities::log_from) {
            Some(None) => {
                let message = format!(
                    "{:?} is not a time; write it as in 2026-01-31T12:00:00Z",
                    before.unwrap_or_default()
                );
                return Err(error(ControlErrorKind::Refused, message));
            }
            Some(Some(end)) => end,
            None => LogId::END,
        };
        self.ask(&jid, Command::Describe).await?;
        // This stores which messages were delivered.
        self.ask(&jid, Command::Settle).await?;
        let (mut deleted, mut end) = (0_u64, end);
        for is_left in [false, true] {
            let (mut after, mut has_more) = (LogId(0), true);
            while has_more {
                let rows;
                (rows, has_more) =
                    archives::read(&self.administration, Key::User(jid.clone()), after, end).await?;
                after = rows.last().map_or(after, |row| row.id);
                let archived = rows.iter().filter(|row| Archived::of(row).is_some());
                let ids: Vec<LogId> = archived.map(|row| row.id).collect();
                if is_left {
                    deleted = deleted.saturating_sub(ids.len() as u64);
                } else {
                    deleted += ids.len() as u64;
                    self.ask(&jid, Command::RemoveArchived(ids)).await?;
                }
            }
            // Entries that are left are not delivered yet. Messages that have arrived since must not be deleted.
            end = after.next();
        }
        Ok(ControlResponse::Deleted(deleted))
    }

    /// Handles a request about the devices of an account.
    pub(crate) async fn devices(&self, jid: BareJid, action: DeviceAction) -> Answer {
        let sessions = self.sessions_of(&jid).await?.iter().map(entry).collect();
        devices::act(&self.administration, jid, sessions, action).await
    }

    /// A page of a host's rooms. It is empty if the host has no room service.
    pub(crate) async fn rooms(&self, host: &str, after: Option<BareJid>) -> Answer {
        self.expect_served(host)?;
        let hosts = self.administration.hosts();
        match hosts.rooms_of(host).and_then(|service| BareJid::parse(service).ok()) {
            Some(service) => rooms::list(&self.administration, service, after).await,
            None => Ok(ControlResponse::Rooms(RoomPage { entries: Vec::new(), has_more: false })),
        }
    }

    /// Handles a request about a room.
    pub(crate) async fn room(&self, room: BareJid, action: RoomAction) -> Answer {
        if !self.administration.hosts().has_rooms(room.domain()) {
            let message = format!("{} is no room service of this server", room.domain());
            return Err(error(ControlErrorKind::NotFound, message));
        }
        if matches!(action, RoomAction::Create { .. }) {
            self.expect_open(room.domain())?;
        }
        rooms::act(&self.administration, room, action).await
    }

    /// Writes a consistent copy of the store into a new file.
    pub(crate) async fn backup(&self, path: PathBuf) -> Answer {
        let store = self.administration.store().clone();
        let written = tokio::task::spawn_blocking(move || super::store::write_backup(&store, path)).await;
        let written: Result<BackupReport, ControlError> =
            written.map_err(|fault| error(ControlErrorKind::Fault, fault.to_string()))?;
        written.map(ControlResponse::BackedUp)
    }

    /// Bound sessions on all arbiters.
    pub(crate) async fn count_sessions(&self) -> u64 {
        self.administration.count().await.2 as u64
    }
}

fn entry(info: &SessionInfo) -> SessionEntry {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    SessionEntry {
        jid: info.jid.clone(),
        priority: info.priority,
        peer: info.peer.map(|peer| peer.to_string()),
        age_seconds: now.saturating_sub(info.since) / 1_000,
    }
}
