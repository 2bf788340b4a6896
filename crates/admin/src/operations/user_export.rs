//! `user.export`: one person's data as a document of XEP-0227, for the API and for pages.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use stentor_import::{Spool, write_export};
use stentor_transfer::{Cursor, Owner, Page, Piece};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::transfer;
use crate::inputs::Account;
use crate::limits::{EXPORT_BYTES_MAX, EXPORTS_AT_ONCE};
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

static PLACES: Semaphore = Semaphore::const_new(EXPORTS_AT_ONCE);

/// Export an account's data as XEP-0227, without its password's keys, push registrations and uploaded files
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Export {
    /// The account's address
    pub jid: Account,
}

/// The data of an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Exported {
    /// The document.
    pub xml: String,
    /// The number of stored values that are damaged, and left out.
    pub unreadable: usize,
}

impl Operation for Export {
    const ABOUT: About =
        About::new("user.export", Role::Administer, Effect::Discloses).level(1).long().part_of("export");
    type Output = Exported;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Exported> {
        let busy = |_| ControlError::too_many("too many exports are under way; try again");
        let _place = PLACES.try_acquire().map_err(busy)?;
        let (owner, domain) = (Owner::Account(self.jid.to_string()), self.jid.domain().to_owned());
        let (mut spool, mut next) = (blocking(Spool::new).await?, Some(Cursor::default()));
        let (mut bytes, mut unreadable) = (0, 0);
        while let Some(cursor) = next {
            let request = transfer::Export { json: json!((&owner, cursor)).to_string(), begins: None };
            let page = request.run(context, caller).await?;
            bytes += page.to_string().len();
            if bytes > EXPORT_BYTES_MAX {
                return Err(ControlError::refused(format!(
                    "the account has more than {} MiB of data; `stentor export` on the server writes any size",
                    EXPORT_BYTES_MAX >> 20
                )));
            }
            let page: Page = serde_json::from_value(page).map_err(ControlError::fault)?;
            (next, unreadable) = (page.next, unreadable + page.unreadable.len());
            let owner = owner.clone();
            spool = blocking(move || {
                let mut pieces = page.pieces.into_iter().filter(|(_, piece)| !is_secret(piece));
                pieces.try_for_each(|(position, piece)| spool.add(&owner, position, piece)).map(|()| spool)
            })
            .await?;
        }
        let mut xml = Vec::new();
        let xml =
            blocking(move || write_export(&spool, &domain, &mut xml, "the export".as_ref()).map(|()| xml));
        Ok(Exported { xml: String::from_utf8(xml.await?).map_err(ControlError::fault)?, unreadable })
    }

    fn lines(&self, exported: &Exported) -> Vec<String> {
        exported.xml.lines().map(str::to_owned).collect()
    }
}

/// The keys would let the reader guess the password, and a registration would let it wake the phone.
fn is_secret(piece: &Piece) -> bool {
    matches!(piece, Piece::Credentials(_) | Piece::Push { .. })
}

/// The spool is a file.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, stentor_import::Error> + Send + 'static,
) -> Answer<T> {
    spawn_blocking(work).await.map_err(ControlError::fault)?.map_err(ControlError::fault)
}
