//! The public port: HTTP for browsers and clients, in addition to streams. The crate `net` accepts the connections
//! and reads their first requests. It keeps the connections that become streams, and hands all others over to this
//! module.

mod apps;
mod bosh;
mod chat;
mod home;
mod host_meta;
mod invite;
mod language;
mod page;
mod reset;
mod routes;
mod site;
mod stall;
mod upload;
mod uploads;
mod ws;

pub use bosh::{Answering, BoshRequests};
pub use invite::{Asking, Guest, GuestError, Invitations, Invited};
pub use language::Language;
pub use page::{Frame, Operator};
pub use reset::{ResetLink, Resets};
pub use site::{Domain, Domains, Pages, Site};
pub use uploads::{
    AccessKey, Bucket, BucketError, ReadKey, RemovedAccounts, Share, Shares, SlotCheck, UploadPlace,
    UploadSettings, check_bucket,
};
pub use uploads::{File as UploadedFile, Files, FilesError, Holding, Ranking};

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc::sync_channel;
use std::thread;

use actix_http::{HttpService, KeepAlive};
use actix_service::{IntoServiceFactory as _, Service, ServiceFactory, ServiceFactoryExt as _, map_config};
use actix_web::dev::AppConfig;
use actix_web::rt::System;
use actix_web::{App, web};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

use uploads::Uploads;

use crate::limits::{
    FILE_JOBS_MAX, IDLE, LINGER, PUBLIC_ARRIVING_MAX, REMOVED_ACCOUNTS_MAX, REQUEST_TIME, STALL_TIME,
};

/// The bytes of a connection, after TLS.
pub trait Connection: AsyncRead + AsyncWrite + Unpin {}

impl<C: AsyncRead + AsyncWrite + Unpin> Connection for C {}

/// A connection on its way to another thread. The function is called on that thread.
pub type Arriving = Box<dyn FnOnce() -> io::Result<Box<dyn Connection>> + Send>;

/// The use of a connection. It decides whether the connection stays open after an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    /// It comes from a proxy. It ends after its answer, because the next request may open a stream.
    Proxied,
    /// It began with a request of BOSH.
    Bosh,
    /// It began with a request for a file or a page.
    Pages,
}

/// A connection that was handed over.
struct Visitor {
    arriving: Arriving,
    address: IpAddr,
    visit: Visit,
}

/// The public HTTP server. It has a thread of its own, and ends when this is dropped.
#[derive(Clone)]
pub struct PublicServer {
    visitors: mpsc::Sender<Visitor>,
    removed: mpsc::Sender<String>,
    files: Files,
}

impl PublicServer {
    /// Starts the server for this site.
    ///
    /// # Errors
    /// The thread could not be started.
    pub fn start(site: Site) -> io::Result<Self> {
        let (visitors, waiting) = mpsc::channel(PUBLIC_ARRIVING_MAX);
        let (removed, accounts) = mpsc::channel(REMOVED_ACCOUNTS_MAX);
        let (files, jobs) = mpsc::channel(FILE_JOBS_MAX);
        let (tell, told) = sync_channel(1);
        thread::Builder::new().name("web".to_owned()).spawn(move || {
            System::new().block_on(async {
                let uploads = site.uploads.clone().map(|settings| Uploads::start(settings, accounts, jobs));
                // The caller waits for this.
                let _ = tell.send(());
                serve(site, uploads, waiting).await;
            });
        })?;
        told.recv().map_err(|_| io::Error::other("the thread of the public port ended at once"))?;
        Ok(Self { visitors, removed, files: Files(files) })
    }

    /// The uploaded files, for operators.
    pub fn files(&self) -> Files {
        self.files.clone()
    }

    /// Deletes the files of an account that was removed. This does not wait for it.
    pub fn account_removed(&self, account: &str) {
        // Without room in the queue, the next cleaning deletes them.
        let _ = self.removed.try_send(account.to_owned());
    }

    /// Accepts a connection of the client with this address. If too many wait, it is closed.
    pub fn take(&self, address: IpAddr, visit: Visit, arriving: Arriving) {
        if self.visitors.try_send(Visitor { arriving, address, visit }).is_err() {
            tracing::warn!(%address, "too many requests at the public HTTP port; closed a connection");
        }
    }
}

async fn serve(site: Site, uploads: Option<web::Data<Uploads>>, mut waiting: mpsc::Receiver<Visitor>) {
    let site = web::Data::new(site);
    let of = |visit| service(site.clone(), uploads.clone(), visit);
    let (Ok(proxied), Ok(bosh), Ok(pages)) =
        (of(Visit::Proxied).await, of(Visit::Bosh).await, of(Visit::Pages).await)
    else {
        return tracing::error!("could not start the public HTTP port");
    };
    while let Some(Visitor { arriving, address, visit }) = waiting.recv().await {
        let connection = match arriving() {
            Ok(connection) => connection,
            Err(error) => {
                tracing::warn!(%error, "could not move a connection to another thread");
                continue;
            }
        };
        let service = match visit {
            Visit::Proxied => &proxied,
            Visit::Bosh => &bosh,
            Visit::Pages => &pages,
        };
        let (connection, progress) = stall::watch(connection);
        let served = service.call((connection, Some(SocketAddr::new(address, 0))));
        actix_web::rt::spawn(async move {
            tokio::select! {
                served = served => if let Err(error) = served {
                    tracing::debug!(%address, ?error, "a connection of HTTP failed");
                },
                () = progress.stalled(STALL_TIME) => tracing::debug!(%address, "closed a silent connection of HTTP"),
            }
        });
    }
}

/// The service that answers the requests of a connection.
async fn service(
    site: web::Data<Site>,
    uploads: Option<web::Data<Uploads>>,
    visit: Visit,
) -> Result<
    impl Service<
        (Box<dyn Connection>, Option<SocketAddr>),
        Response = (),
        Error: std::fmt::Debug,
        Future: 'static,
    >,
    (),
> {
    let keep_alive = if visit == Visit::Proxied { KeepAlive::Disabled } else { KeepAlive::Timeout(IDLE) };
    let account = |app: &mut web::ServiceConfig| site.account.iter().for_each(|pages| pages.0(app));
    let mut app = App::new().app_data(site.clone()).app_data(visit).configure(account).configure(routes::all);
    if let Some(uploads) = uploads {
        app = app.app_data(uploads);
    }
    let app = app.into_factory().map_err(|error: actix_web::Error| error.error_response());
    let service = HttpService::build()
        .keep_alive(keep_alive)
        .client_request_timeout(REQUEST_TIME)
        .client_disconnect_timeout(LINGER)
        .h1(map_config(app, |()| AppConfig::default()));
    service.new_service(()).await
}
