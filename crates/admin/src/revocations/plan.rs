//! Finds the steps that keep the journal's revocations in a store that has gone back. No step gives anybody more than the
//! store does: a lifting only cancels a revocation that is newer than the store.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};
use stentor_auth::KnownClient;
use stentor_engine::{Collection, EntityKey, FormatChange, LogId, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::HostRules;
use stentor_entity_core::account_model::collection::{CLIENTS, STATE};
use stentor_entity_core::account_model::invitations::{INVITED, invited_name};
use stentor_entity_core::account_model::status::{AccountGeneration, GrantValidity};
use stentor_entity_core::account_model::{DisabledRecord, Disabling, REMOVED, ROLE};
use stentor_entity_core::mutes::{Mute, MuteScope};
use stentor_entity_core::protocol::accounts::RESOURCE_ID_PREFIX;
use stentor_entity_core::registry::{self, RECORDS};
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::state::stored;
use stentor_jobs::domains::read;
use stentor_store::{OwnerList, Store};
use stentor_xmpp::BareJid;

use super::entry::{Revocation, RevocationEntry};
use super::journal::RevocationJournal;
use crate::administrators::RoleGrant;
use crate::limits::WALK_PAGE_SIZE;
use crate::operations::shared::mutes;
use crate::{AdminContext, ApiToken, ControlError, OperationResult};

/// The records that decide an account's access.
pub(super) struct StoredAccess {
    pub(super) generation: AccountGeneration,
    pub(super) credentials: String,
    pub(super) disabled: DisabledRecord,
    pub(super) role: Option<RoleGrant>,
}

impl StoredAccess {
    pub(super) fn queries() -> Vec<StoreQuery> {
        let mut queries = GrantValidity::queries();
        queries.push(StoreQuery::Record { collection: STATE, key: ROLE.into() });
        queries
    }

    /// `None` if there is no account.
    pub(super) fn parse(results: &[QueryResult]) -> Option<Self> {
        let [validity @ .., QueryResult::Record(role)] = results else { return None };
        let [QueryResult::Record(Some(credentials)), QueryResult::Record(disabled), ..] = validity else {
            return None;
        };
        Some(Self {
            generation: GrantValidity::read(validity, false)?.generation,
            credentials: String::from_utf8_lossy(&credentials.value).into_owned(),
            disabled: disabled
                .as_ref()
                .map_or(DisabledRecord::new(0), |record| DisabledRecord::recover(&record.value)),
            role: role.as_ref().and_then(|record| stored::decode(&record.value)),
        })
    }
}

/// A step that repeats a revocation.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum ReplayStep {
    /// Writes the restore into the audit log.
    Audit {
        detail: String,
    },
    Password {
        account: String,
        credentials: String,
    },
    LogOut {
        account: String,
    },
    Disable {
        account: String,
        disabling: Disabling,
    },
    Role {
        account: String,
        role: Option<RoleGrant>,
    },
    Device {
        account: String,
        id: String,
    },
    Token {
        id: String,
        name: String,
    },
    Ban {
        scope: String,
        person: String,
    },
    RoomBan {
        room: String,
        person: String,
    },
    Mute {
        room: Option<String>,
        person: String,
        mute: Mute,
    },
    Block {
        domain: String,
    },
    File {
        name: String,
    },
    /// `created` is that of the restored account, if there is one.
    Erase {
        account: String,
        created: Option<u64>,
    },
}

impl ReplayStep {
    /// True if the step has to walk the store or to reach a bucket. If it fails, the ports open nevertheless.
    pub(super) fn can_wait(&self) -> bool {
        matches!(self, Self::File { .. } | Self::Erase { .. })
    }
}

impl fmt::Display for ReplayStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Audit { .. } => write!(f, "the entry of the restore in the audit log"),
            Self::Password { account, .. } => write!(f, "{account} keeps its changed password"),
            Self::LogOut { account } => write!(f, "{account} stays logged out on all devices"),
            Self::Disable { account, disabling } => {
                let why = disabling.cause.describe(disabling.reason.as_deref());
                write!(f, "{account} stays disabled: {why}")
            }
            Self::Role { account, role: None } => write!(f, "{account} stays without a role"),
            Self::Role { account, role: Some(grant) } => {
                let role = grant.role.describe_with_domain(grant.scope.domain.as_deref());
                write!(f, "{account} keeps its reduced role: {role}")
            }
            Self::Device { account, id } => write!(f, "the device {id} of {account} stays logged out"),
            Self::Token { id, name } => write!(f, "the token {id} ({name}) stays revoked"),
            Self::Ban { scope, person } if scope == HostRules::ALL => write!(f, "{person} stays banned"),
            Self::Ban { scope: place, person } | Self::RoomBan { room: place, person } => {
                write!(f, "{person} stays banned from {place}")
            }
            Self::Mute { room, person, mute } => {
                let place = room.as_ref().map(|room| format!(" in {room}")).unwrap_or_default();
                write!(f, "{person} stays muted{place} until {}", mute.end_text())
            }
            Self::Block { domain } => write!(f, "the server {domain} stays blocked"),
            Self::File { name } => write!(f, "the file {name:.8}… stays deleted"),
            Self::Erase { account, .. } => write!(f, "{account} stays erased"),
        }
    }
}

/// The steps that repeat the journal's newer revocations in a restored store.
pub struct RestorePlan {
    pub(super) steps: Vec<ReplayStep>,
    pub(super) entries: Vec<RevocationEntry>,
    /// The position of the store's log.
    pub(super) position: LogId,
    /// A sentence about each file of the journal that could not be read whole, and each step that the store cannot take.
    pub warnings: Vec<String>,
}

impl RestorePlan {
    /// Compares a store with the journal, and with its copies in these folders. This reads files, and blocks meanwhile.
    ///
    /// # Errors
    /// The store has failed.
    pub async fn new(store: &Store, journal: &RevocationJournal, folders: &[&Path]) -> OperationResult<Self> {
        let contents = journal.read(folders);
        let results = read(store, registry::revocations_key(), vec![StoreQuery::Tail]).await?;
        let [QueryResult::Tail(position)] = results[..] else { return Err(ControlError::failed()) };
        let newer = contents.entries.iter().filter(|entry| entry.id > position.0);
        let newer: Vec<&Revocation> = newer.map(|entry| &entry.revocation).collect();
        let planner = StepPlanner { store, addresses: resolve_pseudonyms(store, journal, &newer).await? };
        let mut steps = Vec::new();
        for revocation in newer {
            steps.extend(planner.steps_for(revocation).await?);
        }
        steps.sort_by_key(ReplayStep::can_wait);
        let mut warnings = contents.warnings;
        if !store.format().level().map_err(ControlError::unexpected)?.allows(FormatChange::Mutes) {
            for mute in steps.extract_if(.., |step| matches!(step, ReplayStep::Mute { .. })) {
                warnings.push(format!(
                    "the backup is from before the upgrade was finished, so finish it and repeat this mute: {mute}"
                ));
            }
        }
        Ok(Self { steps, entries: contents.entries, position, warnings })
    }

    /// A sentence about each revocation that is kept.
    pub fn kept(&self) -> Vec<String> {
        let sentences: BTreeSet<String> = self.steps.iter().map(ToString::to_string).collect();
        sentences.into_iter().collect()
    }

    /// Drops all steps, so that the store goes back entirely.
    pub fn keep_nothing(&mut self) {
        self.steps.clear();
    }

    /// The position of the journal's last entry.
    pub(super) fn journal_position(&self) -> LogId {
        LogId(self.entries.last().map_or(0, |entry| entry.id))
    }
}

/// The addresses in the store that these revocations' pseudonyms stand for: accounts, removed names and invited people.
async fn resolve_pseudonyms(
    store: &Store,
    journal: &RevocationJournal,
    revocations: &[&Revocation],
) -> OperationResult<HashMap<String, BareJid>> {
    let wanted: BTreeSet<&str> = revocations.iter().filter_map(|revocation| revocation.person()).collect();
    let domains: BTreeSet<&str> =
        wanted.iter().filter_map(|name| RevocationJournal::pseudonym_domain(name)).collect();
    let mut addresses = HashMap::new();
    let mut consider = |address: &str| {
        let Ok(address) = BareJid::parse(address) else { return };
        let pseudonym = journal.pseudonym(&address);
        if wanted.contains(pseudonym.as_str()) {
            addresses.insert(pseudonym, address);
        }
    };
    let mut after = None;
    while !domains.is_empty() {
        let mut page = store
            .index_entries(&OwnerList::Accounts, after.as_ref(), WALK_PAGE_SIZE)
            .map_err(ControlError::unexpected)?;
        for account in &page {
            consider(&account.owner.address);
        }
        after = page.pop();
        if after.is_none() {
            break;
        }
    }
    for host in domains.into_iter().filter_map(|domain| BareJid::parse(domain).ok()) {
        for collection in [REMOVED, INVITED] {
            let mut after = None;
            loop {
                let mut page = records(store, EntityKey::User(host.clone()), collection, after).await?;
                for record in &page {
                    let name = if collection == REMOVED {
                        Some(&*record.key)
                    } else {
                        invited_name(collection.0, &record.key)
                    };
                    if let Some(name) = name {
                        consider(&format!("{name}@{host}"));
                    }
                }
                let Some(last) = page.pop() else { break };
                after = Some(last.key);
            }
        }
    }
    Ok(addresses)
}

/// A page of an owner's records.
async fn records(
    store: &Store,
    owner: EntityKey,
    collection: Collection,
    after: Option<Box<str>>,
) -> OperationResult<Vec<StoredRecord>> {
    let query = StoreQuery::Records { collection, after, limit: WALK_PAGE_SIZE as u32 };
    match read(store, owner, vec![query]).await?.pop() {
        Some(QueryResult::Records(records)) => Ok(records),
        _ => Err(ControlError::failed()),
    }
}

struct StepPlanner<'a> {
    store: &'a Store,
    /// The address of each pseudonym that the store knows.
    addresses: HashMap<String, BareJid>,
}

impl StepPlanner<'_> {
    async fn steps_for(&self, revocation: &Revocation) -> OperationResult<Vec<ReplayStep>> {
        let name = revocation.person().unwrap_or_default();
        let local = self.addresses.get(name);
        if local.is_none() && RevocationJournal::pseudonym_domain(name).is_some() {
            return Ok(Vec::new());
        }
        let person = local.map_or_else(|| name.to_owned(), ToString::to_string);
        let step = match (revocation.clone(), local) {
            (Revocation::Token { id, .. }, _) => {
                self.token(&id).await?.map(|token| ReplayStep::Token { id, name: token.name })
            }
            (Revocation::File { name }, _) => Some(ReplayStep::File { name }),
            (Revocation::Ban { scope, is_banned, .. }, _) => {
                is_banned.then_some(ReplayStep::Ban { scope, person })
            }
            (Revocation::Block { domain, is_blocked }, _) => {
                is_blocked.then_some(ReplayStep::Block { domain })
            }
            (Revocation::RoomBan { room, is_banned, .. }, _) => {
                (is_banned && self.has_room(&room).await?).then_some(ReplayStep::RoomBan { room, person })
            }
            (Revocation::Mute { room, created, mute: Some(mute), .. }, _) => {
                let is_lost = self.has_lost_mute(room.as_deref(), &person, created, &mute).await?;
                is_lost.then_some(ReplayStep::Mute { room, person, mute })
            }
            (revocation, Some(account)) => return self.account_steps(account, revocation).await,
            (_, None) => None,
        };
        Ok(Vec::from_iter(step))
    }

    async fn account_steps(&self, jid: &BareJid, revocation: Revocation) -> OperationResult<Vec<ReplayStep>> {
        let results = read(self.store, EntityKey::User(jid.clone()), StoredAccess::queries()).await?;
        let restored = StoredAccess::parse(&results);
        let restored_created = restored.as_ref().map(|restored| restored.generation.created);
        let account = || jid.to_string();
        let mut steps = Vec::new();
        match (revocation, restored) {
            (Revocation::Erasure { created, .. }, _) => {
                if created.zip(restored_created).is_none_or(|(erased, restored)| erased == restored) {
                    steps.push(ReplayStep::Erase { account: account(), created: restored_created });
                }
            }
            (Revocation::Device { created, id, .. }, _) if Some(created) == restored_created => {
                if self.may_have_device(jid, &id).await? {
                    steps.push(ReplayStep::Device { account: account(), id });
                }
            }
            (
                Revocation::Access { created, credentials, generation_since, disablings, role, .. },
                Some(restored),
            ) if Some(created) == restored_created => {
                // A login provider disables its accounts again by itself.
                for disabling in disablings {
                    if disabling.by.is_none() && !restored.disabled.has_cause(disabling.cause) {
                        steps.push(ReplayStep::Disable { account: account(), disabling });
                    }
                }
                if credentials != restored.credentials {
                    steps.push(ReplayStep::Password { account: account(), credentials });
                }
                // Either of those logs out too.
                if steps.is_empty() && generation_since != restored.generation.since {
                    steps.push(ReplayStep::LogOut { account: account() });
                }
                if let Some(granted) = restored.role
                    && !role.as_ref().is_some_and(|latest| latest.includes(&granted))
                {
                    let role = role.filter(|latest| granted.includes(latest));
                    steps.push(ReplayStep::Role { account: account(), role });
                }
            }
            _ => {}
        }
        Ok(steps)
    }

    /// True if a mute has not ended, and the store has its account or room without it. A longer mute in the store stays.
    async fn has_lost_mute(
        &self,
        room: Option<&str>,
        person: &str,
        created: Option<u64>,
        mute: &Mute,
    ) -> OperationResult<bool> {
        let (Ok(room), Ok(person)) = (room.map(BareJid::parse).transpose(), BareJid::parse(person)) else {
            return Ok(false);
        };
        let scope = MuteScope::from(room.as_ref());
        let has_owner = match scope {
            MuteScope::Room(room) => self.has_room(room.as_str()).await?,
            MuteScope::Account => {
                let results = read(self.store, scope.owner(&person), StoredAccess::queries()).await?;
                StoredAccess::parse(&results)
                    .is_some_and(|restored| Some(restored.generation.created) == created)
            }
        };
        let restored = match read(self.store, scope.owner(&person), vec![scope.query(&person)]).await?.pop() {
            Some(QueryResult::Record(Some(record))) => mutes::current_mute(&record.value),
            _ => None,
        };
        Ok(has_owner && mute.until > restored.map_or(AdminContext::now(), |restored| restored.until))
    }

    async fn token(&self, id: &str) -> OperationResult<Option<ApiToken>> {
        let record = self.record(registry::key(), RECORDS, &ApiToken::record_name(id)).await?;
        Ok(record.and_then(|record| stored::decode(&record.value)))
    }

    /// A device that is named by its resource has no record of its own.
    async fn may_have_device(&self, account: &BareJid, id: &str) -> OperationResult<bool> {
        let record = self.record(EntityKey::User(account.clone()), CLIENTS, id).await?;
        Ok(id.starts_with(RESOURCE_ID_PREFIX)
            || record.is_some_and(|record| KnownClient::from_json(&record.value).is_some()))
    }

    async fn has_room(&self, room: &str) -> OperationResult<bool> {
        let Ok(room) = BareJid::parse(room) else { return Ok(false) };
        Ok(!records(self.store, EntityKey::Room(room), ROOM, None).await?.is_empty())
    }

    async fn record(
        &self,
        owner: EntityKey,
        collection: Collection,
        key: &str,
    ) -> OperationResult<Option<StoredRecord>> {
        match read(self.store, owner, vec![StoreQuery::Record { collection, key: key.into() }]).await?.pop() {
            Some(QueryResult::Record(record)) => Ok(record),
            _ => Err(ControlError::failed()),
        }
    }
}
