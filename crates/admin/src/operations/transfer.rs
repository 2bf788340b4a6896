//! The steps of `stentor import` and `stentor export`. These commands read and write files in their own process, and
//! pass the data to and from the server in the JSON of `stentor_transfer`.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stentor_config::Mechanism;
use stentor_engine::{Command, Key, Query, Rows};
use stentor_entities::groups::Imported;
use stentor_entities::transfer as stored;
use stentor_entities::transfer::{credentials_in, export_page, export_queries, key_of, progress_in, request};
use stentor_entities::{Archive, Role as Served, erasure};
use stentor_transfer::{Cursor, Kind, Known, Owner, Page, Piece, Portion, Question};
use stentor_xmpp::BareJid;

use crate::inputs::Domain;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

fn read<T: DeserializeOwned>(json: &str) -> Answer<T> {
    // The error would quote the data.
    serde_json::from_str(json).map_err(|_| ControlError::bad_request("the JSON has another form"))
}

/// The entity of an owner at a domain that is served, and has that role.
fn entity(context: &Context, owner: &Owner) -> Answer<Key> {
    let key = key_of(owner).ok_or_else(|| ControlError::bad_request("the address is invalid"))?;
    let role = match key {
        Key::Room(_) => Served::Rooms,
        Key::Node(_) => Served::Nodes,
        _ => Served::Accounts,
    };
    match context.hosts().domains.with_role(key.jid().domain(), role) {
        Some(_) => Ok(key),
        None => Err(ControlError::not_found(format!("{} is not served here", key.jid().domain()))),
    }
}

fn group_of(owner: &Owner) -> Option<BareJid> {
    let Owner::Group(group) = owner else { return None };
    BareJid::parse(group).ok()
}

/// Show the settings of a domain that decide what an import can bring
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Describe {
    /// A domain of accounts, rooms or nodes
    pub domain: Domain,
}

/// The settings of a domain, or the defaults if it is not served.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DomainFacts {
    /// `accounts`, `rooms` or `nodes`. `None` if it is not served.
    pub role: Option<String>,
    /// Days for which messages are archived. Zero means forever, and `None` not at all.
    pub archive_days: Option<u32>,
    /// The hash functions with which SCRAM is offered.
    pub hashes: Vec<String>,
    /// The limit of contacts of an account.
    pub contacts_max: usize,
    /// The limit of messages that wait for an account.
    pub waiting_max: usize,
    /// The same for their bytes.
    pub waiting_bytes_max: usize,
    /// Days for which uploaded files are kept. `None` if the server has no place for them.
    pub file_days: Option<u64>,
    /// The limit of bytes of an account's files.
    pub file_bytes_max: u64,
}

impl Operation for Describe {
    const ABOUT: About =
        About::new("transfer.domain", Role::Administer, Effect::Reads).level(1).local().part_of("import");
    type Output = DomainFacts;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<DomainFacts> {
        let (hosts, config) = (context.hosts(), context.config());
        let served = hosts.domains.find(&self.domain);
        let settings = served.as_ref().and_then(|it| config.settings_of(it.host)).unwrap_or_default();
        let hash = |mechanism: &Mechanism| match mechanism {
            Mechanism::ScramSha512 => Some("SHA-512".to_owned()),
            Mechanism::ScramSha256 => Some("SHA-256".to_owned()),
            Mechanism::ScramSha1 => Some("SHA-1".to_owned()),
            _ => None,
        };
        let role = served.as_ref().map(|served| match served.role {
            Served::Accounts => "accounts",
            Served::Rooms => "rooms",
            Served::Nodes => "nodes",
        });
        let archive_days = match served.map(|served| (served.profile.keep, served.profile.archive)) {
            None | Some((true, Archive::Forever)) => Some(0),
            Some((true, Archive::Days(days))) => Some(days),
            Some(_) => None,
        };
        Ok(DomainFacts {
            role: role.map(Into::into),
            archive_days,
            hashes: settings.mechanisms_or(&config.auth).iter().filter_map(hash).collect(),
            contacts_max: hosts.limits.roster_items_max,
            waiting_max: hosts.limits.offline_messages_max,
            waiting_bytes_max: hosts.limits.offline_bytes_max,
            file_days: (context.files.is_some() && config.has_uploads()).then_some(settings.upload.keep_days),
            file_bytes_max: settings.upload.account_bytes_max,
        })
    }

    fn lines(&self, facts: &DomainFacts) -> Vec<String> {
        vec![json!(facts).to_string()]
    }
}

/// Store a portion of an imported account, room or node
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Import {
    /// The owner and the portion, as JSON
    pub json: String,
    /// The JSON of a portion that replaces that one, and has no clear password and no renewal
    #[arg(long)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<String>,
    /// True if the audit log has this import already
    #[arg(long)]
    #[serde(default)]
    pub is_continued: bool,
}

impl Operation for Import {
    const ABOUT: About =
        About::new("transfer.import", Role::Administer, Effect::Changes).large().local().part_of("import");
    type Output = Value;

    fn target(&self) -> Target {
        Target::server().continued(self.is_continued)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Value> {
        let (owner, mut portion): (Owner, Portion) = read(&self.json)?;
        let key = entity(context, &owner)?;
        context.expect_open(key.jid().domain())?;
        if let Some(group) = group_of(&owner) {
            return Ok(json!((context.import_group(&group, &portion).await?, false)));
        }
        if let Some(Piece::Credentials(credentials)) = portion.pieces.last_mut()
            && let Some(password) = credentials.password.take()
            && let Some(derived) = context.administration.derive(password).await
        {
            *credentials = credentials_in(&derived).ok_or_else(ControlError::failed)?;
        }
        if let (Key::User(_), Some(renewal)) = (&key, &mut portion.renewal)
            && renewal.replaced.contains(&Kind::Nodes)
        {
            let rows = context.read(key.clone(), stored::nodes_queries()).await?;
            renewal.records = stored::nodes_in(&rows).ok_or_else(ControlError::failed)?;
        }
        let request = self.written.map_or_else(|| Some(request(&portion)), stored::written_request);
        let request = request.ok_or_else(|| ControlError::bad_request("the portion is no JSON"))?;
        let reply = context.administration.ask(key, request).await;
        reply.as_ref().and_then(progress_in).map(|progress| json!(progress)).ok_or_else(ControlError::failed)
    }

    fn lines(&self, progress: &Value) -> Vec<String> {
        vec![progress.to_string()]
    }
}

/// Show what earlier runs of an import have brought
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Earlier {
    /// The question, as JSON
    pub json: String,
}

impl Operation for Earlier {
    const ABOUT: About = About::new("transfer.earlier", Role::Administer, Effect::Reads)
        .level(3)
        .large()
        .local()
        .part_of("import");
    type Output = Value;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Value> {
        let entries = match read(&self.json)? {
            Question::Owners(domain, cursor) => {
                return Ok(json!(known_owners(context, &domain, cursor).await?));
            }
            Question::Archived(owner, ids) => {
                let rows = context.read(entity(context, &owner)?, vec![stored::archived_query(&ids)]).await?;
                stored::archived_in(ids, &rows)
            }
            Question::Waiting(owner, after) => {
                let rows = context.read(entity(context, &owner)?, vec![stored::waiting_query()]).await?;
                let all = stored::waiting_in(&rows);
                all.map(|all| {
                    all.filter(|(_, entry)| *entry > after).take(CONTROL_PAGE_ENTRIES_MAX).collect()
                })
            }
        };
        entries.map(|entries| json!(entries)).ok_or_else(ControlError::failed)
    }

    fn lines(&self, answer: &Value) -> Vec<String> {
        vec![answer.to_string()]
    }
}

/// A page of the imported owners of a host, and the cursor of the next. The stages are accounts, rooms, nodes and groups.
async fn known_owners(
    context: &Context,
    domain: &str,
    cursor: Cursor,
) -> Answer<(Vec<Known>, Option<Cursor>)> {
    let (hosts, Cursor { stage, after }) = (context.hosts(), cursor);
    let served = BareJid::parse(domain).ok().and_then(|it| hosts.domains.find(it.domain()));
    let Some(host) = served.map(|served| served.host) else { return Ok((Vec::new(), None)) };
    let (names, keys): (Vec<String>, Vec<Option<Key>>) = match stage {
        0 => {
            let after = after.and_then(|jid| BareJid::parse(&jid).ok());
            let page =
                context.administration.accounts(Some(&host.domain), after, CONTROL_PAGE_ENTRIES_MAX).await;
            let page = page.map_err(ControlError::fault)?;
            page.iter().map(|it| (it.address.to_string(), Key::from_parts(it.kind, &it.address))).unzip()
        }
        1 | 2 => match BareJid::parse(if stage == 1 { &host.rooms } else { &host.nodes }) {
            Ok(service) => {
                let page = directory(context, &service, after, CONTROL_PAGE_ENTRIES_MAX).await?;
                page.into_iter().map(|name| (name.clone(), erasure::listed_in(host, &service, &name))).unzip()
            }
            Err(_) => Default::default(),
        },
        _ => {
            let page = context.groups(&host.domain, after.as_deref(), CONTROL_PAGE_ENTRIES_MAX).await?;
            let next = page.last().map(|(id, _)| Cursor { stage, after: Some(id.clone()) });
            let known = page.into_iter().filter_map(|(_, head)| match head.imported? {
                Imported::Renewable(known) => Some(*known),
                Imported::Hash(_) => None,
            });
            return Ok((known.collect(), next));
        }
    };
    let rows = keys.iter().flatten().map(|key| context.rows(key, vec![stored::known_query(key)]));
    let known = try_join_all(rows).await?.iter().filter_map(|rows| stored::known_in(rows)).collect();
    let after = names.into_iter().nth(CONTROL_PAGE_ENTRIES_MAX - 1);
    Ok((known, Some(Cursor { stage: stage + usize::from(after.is_none()), after })))
}

/// A page of the addresses of rooms, or the names of nodes, in the directory of a service.
async fn directory(
    context: &Context,
    service: &BareJid,
    after: Option<String>,
    limit: usize,
) -> Answer<Vec<String>> {
    let query =
        Query::Records { collection: erasure::DIRECTORY, after: after.map(Into::into), limit: limit as u32 };
    match context.administration.read(Key::Service(service.clone()), vec![query]).await.pop() {
        Some(Rows::Records(records)) => Ok(records.into_iter().map(|record| record.key.into()).collect()),
        _ => Err(ControlError::failed()),
    }
}

/// List, read or store uploaded files, a part at a time
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct File {
    /// The request, as JSON
    pub json: String,
    /// True if the audit log has this import or export already
    #[arg(long)]
    #[serde(default)]
    pub is_continued: bool,
}

impl Operation for File {
    const ABOUT: About = About::new("transfer.file", Role::Administer, Effect::Changes)
        .level(1)
        .long()
        .large()
        .local()
        .part_of("import");
    type Output = Value;

    fn target(&self) -> Target {
        Target::server().continued(self.is_continued)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Value> {
        let request = read(&self.json)?;
        super::files::of(context)?
            .transfer(request)
            .await
            .map(|answer| json!(answer))
            .map_err(|why| ControlError::refused(format!("an uploaded file: {why}")))
    }

    fn lines(&self, answer: &Value) -> Vec<String> {
        vec![answer.to_string()]
    }
}

/// List the rooms or the nodes of a host, as owners of an export
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Listed {
    /// The host
    pub domain: Domain,
    /// List its nodes, and not its rooms
    #[arg(long)]
    #[serde(default)]
    pub is_nodes: bool,
    /// The last address or name of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for Listed {
    const ABOUT: About =
        About::new("transfer.list", Role::Administer, Effect::Reads).level(1).local().part_of("export");
    type Output = Value;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Value> {
        let (hosts, role) = (context.hosts(), if self.is_nodes { Served::Nodes } else { Served::Rooms });
        let Some(service) = hosts.domains.service(&self.domain, role).and_then(|it| BareJid::parse(it).ok())
        else {
            return Ok(json!([]));
        };
        let names = directory(context, &service, self.after, CONTROL_PAGE_ENTRIES_MAX).await?;
        let owner = |name: String| match self.is_nodes {
            true => Owner::Node { service: service.to_string(), name },
            false => Owner::Room(name),
        };
        Ok(json!(names.into_iter().map(owner).collect::<Vec<_>>()))
    }

    fn lines(&self, owners: &Value) -> Vec<String> {
        vec![owners.to_string()]
    }
}

/// Read a page of everything that an account, a host, a room or a node has
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Export {
    /// The owner and the place at which the page begins, as JSON
    pub json: String,
    /// The account or the domain that the command exports, if the audit log does not have this export yet
    #[arg(long)]
    pub begins: Option<String>,
}

impl Operation for Export {
    const ABOUT: About =
        About::new("transfer.export", Role::Administer, Effect::Discloses).level(1).local().part_of("export");
    type Output = Value;

    fn target(&self) -> Target {
        Target::server().continued(self.begins.is_none()).detail(self.begins.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Value> {
        let (owner, cursor): (Owner, Cursor) = read(&self.json)?;
        let key = entity(context, &owner)?;
        if let Some(group) = group_of(&owner) {
            return Ok(json!(context.export_group(&group).await?));
        }
        if matches!(owner, Owner::Account(_)) && cursor == Cursor::default() {
            context.ask(key.jid(), Command::Describe).await?;
            // This stores which messages were delivered.
            context.ask(key.jid(), Command::Settle).await?;
        }
        let mut page = Page { next: Some(cursor), ..Page::default() };
        while let Some(cursor) =
            page.next.as_ref().filter(|_| page.pieces.is_empty() && page.unreadable.is_empty())
        {
            let rows = context.administration.read(key.clone(), export_queries(&key, cursor)).await;
            page = export_page(&key, cursor, &rows).ok_or_else(ControlError::failed)?;
        }
        Ok(json!(page))
    }

    fn lines(&self, page: &Value) -> Vec<String> {
        vec![page.to_string()]
    }
}
