//! `stentor audit`: reads the audit log.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, LogRow, Query, Rows};
use stentor_entities::registry;

use crate::audit::{Deed, Outcome, Stored, index};
use crate::cli::{Failure, Terminal, table};
use crate::inputs::Domain;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::registry::decode;
use crate::{About, Answer, Caller, Context, Effect, Operation, Page, Role, Target};

const ENTRIES: u32 = 50;

/// Show who has changed what, the newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// Show only what concerns this domain
    #[arg(long)]
    pub domain: Option<Domain>,
    /// Show only what was done by somebody whose name or token has this text
    #[arg(long, value_name = "TEXT")]
    pub by: Option<String>,
    /// Show only the operations whose name has this text, such as user.ban
    #[arg(long, value_name = "TEXT")]
    pub operation: Option<String>,
    /// Show only what was done to an account, a room or another thing whose name has this text
    #[arg(long, value_name = "TEXT")]
    pub about: Option<String>,
    /// The number of entries. A page of the API has at most 500
    #[arg(long, default_value_t = ENTRIES)]
    #[serde(default = "entries")]
    pub limit: u32,
    /// The id of the last entry of the previous page. Older entries follow
    #[arg(skip)]
    pub after: Option<u64>,
}

fn entries() -> u32 {
    ENTRIES
}

/// An entry of the audit log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// Its number. Later entries have greater ones.
    pub id: u64,
    /// When the operation began, in the format of RFC 3339.
    pub time: String,
    /// What was done.
    #[serde(flatten)]
    pub deed: Deed,
}

impl List {
    fn admits(&self, deed: &Deed) -> bool {
        let has = |filter: &Option<String>, text: &str| {
            filter.as_ref().is_none_or(|filter| text.to_lowercase().contains(&filter.to_lowercase()))
        };
        let about = [&deed.account, &deed.room, &deed.detail, &deed.created];
        has(&self.by, &deed.by)
            && has(&self.operation.as_ref().map(|name| name.replace(' ', ".")), &deed.operation)
            && about.into_iter().any(|text| has(&self.about, text.as_deref().unwrap_or_default()))
    }
}

impl Operation for List {
    const ABOUT: About = About::new("audit", Role::Administer, Effect::Reads);
    type Output = Page<AuditEntry>;

    fn target(&self) -> Target {
        Target::filtered(self.domain.as_deref().map(String::as_str))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let domain = caller.domain.as_deref().or(self.domain.as_deref().map(String::as_str));
        let limit = (self.limit as usize).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        let is_filtered = self.by.is_some() || self.operation.is_some() || self.about.is_some();
        let portion = if is_filtered { CONTROL_PAGE_ENTRIES_MAX } else { limit } + 1;
        // A tenant does not see the entries of an earlier one with the same domain.
        let start = context.start_of(caller.domain.as_deref()).await?;
        let entry = |row: &LogRow| {
            let Stored { at, deed, .. } = decode("audit log", &row.value)?;
            (at >= start && self.admits(&deed)).then(|| AuditEntry {
                id: row.id.0,
                time: Context::timestamp(at),
                deed,
            })
        };
        let (mut entries, mut before) =
            (Vec::new(), Some(self.after.map_or(LogId::END, LogId).min(LogId::END)));
        while let Some(end) = before.filter(|_| entries.len() <= limit) {
            let query = Query::LogBetween {
                contact: domain.map(|domain| index(domain).into()),
                after: LogId(0),
                before: end,
                is_backward: true,
                limit: portion as u32,
            };
            let rows = context.read(registry::key(), vec![query]).await?;
            let rows = if let [Rows::Log(rows)] = &rows[..] { &rows[..] } else { &[] };
            entries.extend(rows.iter().filter_map(entry));
            before = rows.get(portion - 1).map(|last| last.id);
        }
        let has_more = entries.len() > limit;
        entries.truncate(limit);
        Ok(Page::new(entries, has_more))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let row = |AuditEntry { time, deed, .. }: &AuditEntry| {
            let about = [&deed.room, &deed.account, &deed.detail, &deed.created].into_iter().flatten();
            let outcome = match deed.outcome {
                Outcome::Begun => "begun".to_owned(),
                Outcome::Done => "done".to_owned(),
                Outcome::Failed => format!("failed: {}", deed.error.as_deref().unwrap_or_default()),
            };
            let about = about.map(String::as_str).collect::<Vec<_>>().join(", ");
            vec![time.clone(), deed.by.clone(), deed.operation.clone(), about, outcome]
        };
        table(
            &["TIME", "BY", "OPERATION", "ABOUT", "OUTCOME"],
            &page.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn command(mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        let mut all = Page::new(Vec::new(), true);
        while all.has_more && self.limit > 0 {
            let page = terminal.call(&self)?;
            self.limit = self.limit.saturating_sub(page.entries.len() as u32);
            (self.after, all.has_more) = (page.entries.last().map(|last| last.id), page.has_more);
            all.entries.extend(page.entries);
        }
        terminal.output.print(&all.entries, |_| self.lines(&all))
    }
}
