//! Reads credentials from the store, at the session's own member. No user entity is loaded for that.

use crate::limits::STORE_ASKED_AGAIN;
use crate::start::Shared;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use stentor_auth::{ClientLookup, Credential, Credentials, Fault, Found, KnownClient, Lookup};
use stentor_engine::{Key, Query, Refused, Rows};
use stentor_entities::user::{CREDENTIALS, DISABLED, GUEST, collection};
use stentor_store::Question;
use stentor_xmpp::BareJid;
use tokio::sync::oneshot;

/// Reads the credentials of accounts.
#[derive(Clone)]
pub struct StoreCredentials {
    shared: Arc<Shared>,
}

impl StoreCredentials {
    /// For the store of this runtime.
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }
}

impl Credentials for StoreCredentials {
    fn credential(&self, account: &BareJid) -> Lookup {
        let credential = Query::Record { collection: collection::ACCOUNT, key: CREDENTIALS.into() };
        let disabled = Query::Record { collection: collection::STATE, key: DISABLED.into() };
        self.ask(account, vec![credential, disabled], read)
    }

    fn client(&self, account: &BareJid, id: &str) -> ClientLookup {
        let query = Query::Record { collection: collection::CLIENTS, key: id.into() };
        self.ask(account, vec![query], |rows| match rows.into_iter().next() {
            Some(Rows::Record(record)) => Ok(record.and_then(|record| KnownClient::from_json(&record.value))),
            Some(Rows::Failed(why)) => Err(Fault::new(why)),
            _ => Err(Fault::new("the store gave another answer")),
        })
    }
}

/// The answer of the store.
type Answer<T> = Pin<Box<dyn Future<Output = Result<T, Fault>> + Send>>;

impl StoreCredentials {
    fn ask<T: Send + 'static>(
        &self,
        account: &BareJid,
        queries: Vec<Query>,
        read: fn(Vec<Rows>) -> Result<T, Fault>,
    ) -> Answer<T> {
        let (answer, answered) = oneshot::channel();
        let reply = Box::new(move |rows: Vec<Rows>| {
            // Parsed here, on a reader's thread. The session may have ended.
            let _ = answer.send(read(rows));
        });
        let question = Question { arbiter: u16::MAX, owner: Key::User(account.clone()), queries, reply };
        let (shared, mut asked) = (Arc::clone(&self.shared), self.shared.store.query(question));
        Box::pin(async move {
            // After a takeover the store may be full of loads for clients that are connected. A login waits for them.
            while let Err((Refused::Full, question)) = asked {
                tokio::time::sleep(STORE_ASKED_AGAIN).await;
                asked = shared.store.query(question);
            }
            asked.map_err(|(why, _)| Fault::new(why.to_string()))?;
            answered.await.map_err(|_| Fault::new("the store gave no answer"))?
        })
    }
}

fn read(rows: Vec<Rows>) -> Result<Found, Fault> {
    let mut rows = rows.into_iter();
    match (rows.next(), rows.next()) {
        (Some(Rows::Record(None)), Some(Rows::Record(_))) => Ok(Found::nobody()),
        // A guest's account lasts for one login, which is over.
        (Some(Rows::Record(Some(record))), _) if record.value == GUEST => Ok(Found::nobody()),
        (Some(Rows::Record(Some(record))), Some(Rows::Record(disabled))) => {
            let json = std::str::from_utf8(&record.value).map_err(|error| Fault::new(error.to_string()))?;
            let found = if disabled.is_some() { Found::Disabled } else { Found::Account };
            Credential::from_json(json).map(found).map_err(|error| Fault::new(error.to_string()))
        }
        (Some(Rows::Failed(why)), _) | (_, Some(Rows::Failed(why))) => Err(Fault::new(why)),
        _ => Err(Fault::new("the store gave another answer")),
    }
}
