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
mod raw_path;
mod reset;
mod routes;
mod site;
mod stall;
mod upload;
mod uploads;
mod ws;

pub use bosh::{BoshHandler, BoshResponseFuture};
pub use invite::{AccountLinkError, AccountLinkFuture, InvitationBackend, InvitationDetails, SignupRequest};
pub use language::PageLanguage;
pub use page::{OperatorBranding, PageLayout};
pub use reset::{PasswordResetBackend, PasswordResetRequest};
pub use site::{ExtraRoutes, PublicSite, SiteDomain, SiteDomainSource};
pub use uploads::{
    AccessKeyReader, AccountFileUsage, BucketError, CopiedFiles, DeletedFiles, RemovedAccountLookup,
    S3AccessKey, S3Bucket, UploadAdmin, UploadAdminError, UploadExpiryTime, UploadLocation, UploadQuota,
    UploadQuotaSource, UploadSettings, UploadSlotCheck, UploadedFile, UsageRanking, check_bucket,
    copy_to_bucket, stored_file_name,
};

use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc::sync_channel;
use std::{io, thread};

use actix_http::{HttpService, KeepAlive};
use actix_service::{IntoServiceFactory as _, Service, ServiceFactory, ServiceFactoryExt as _, map_config};
use actix_web::dev::AppConfig;
use actix_web::rt::System;
use actix_web::{App, web};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

use uploads::UploadManager;

use crate::limits::{
    FILE_JOBS_MAX, IDLE_TIMEOUT, LINGER_TIMEOUT, PUBLIC_QUEUE_MAX, REMOVED_ACCOUNTS_MAX,
    REQUEST_HEAD_TIMEOUT, STALL_TIMEOUT,
};

/// The bytes of a connection, after TLS.
pub trait HttpIo: AsyncRead + AsyncWrite + Unpin {}

impl<C: AsyncRead + AsyncWrite + Unpin> HttpIo for C {}

/// Moves a connection to another thread. The function is called on that thread, and returns the connection.
pub type ConnectionFactory = Box<dyn FnOnce() -> io::Result<Box<dyn HttpIo>> + Send>;

/// The purpose of a connection. It decides whether the connection stays open after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionPurpose {
    /// The connection comes from a proxy. It is closed after one response, because the next request may open a stream.
    Proxied,
    /// The connection began with a BOSH request.
    Bosh,
    /// The connection began with a request for a file or a page.
    Pages,
}

/// A connection that was handed over.
struct QueuedConnection {
    connect: ConnectionFactory,
    address: IpAddr,
    purpose: ConnectionPurpose,
}

/// The public HTTP server. It has a thread of its own, and ends when this is dropped.
#[derive(Clone)]
pub struct PublicHttpServer {
    connections: mpsc::Sender<QueuedConnection>,
    removed: mpsc::Sender<String>,
    files: UploadAdmin,
}

impl PublicHttpServer {
    /// Starts the server for this site.
    ///
    /// # Errors
    /// The thread could not be started.
    pub fn start(site: PublicSite) -> io::Result<Self> {
        let (connections, queue) = mpsc::channel(PUBLIC_QUEUE_MAX);
        let (removed, accounts) = mpsc::channel(REMOVED_ACCOUNTS_MAX);
        let (upload_admin, jobs) = mpsc::channel(FILE_JOBS_MAX);
        let (started_sender, started_receiver) = sync_channel(1);
        thread::Builder::new().name("web".to_owned()).spawn(move || {
            System::new().block_on(async {
                let upload_manager =
                    site.uploads.clone().map(|settings| UploadManager::start(settings, accounts, jobs));
                // The caller waits for this.
                let _ = started_sender.send(());
                serve(site, upload_manager, queue).await;
            });
        })?;
        started_receiver.recv().map_err(|_| {
            io::Error::other(
                "the public HTTP port's thread exited during startup; see the log for the reason",
            )
        })?;
        Ok(Self { connections, removed, files: UploadAdmin(upload_admin) })
    }

    /// The uploaded files, for operators.
    pub fn files(&self) -> UploadAdmin {
        self.files.clone()
    }

    /// Deletes the files of an account that was removed. This does not wait for it.
    pub fn on_account_removed(&self, account: &str) {
        // If the queue is full, the next cleanup deletes the files.
        let _ = self.removed.try_send(account.to_owned());
    }

    /// Accepts a connection of the client with this address. If the queue is full, the connection is closed.
    pub fn accept(&self, address: IpAddr, purpose: ConnectionPurpose, connect: ConnectionFactory) {
        if self.connections.try_send(QueuedConnection { connect, address, purpose }).is_err() {
            tracing::warn!(
                %address,
                "too many requests on the public HTTP port; closed a connection. Clients can retry; if \
                 this continues, check the server's CPU load"
            );
        }
    }
}

async fn serve(
    site: PublicSite,
    upload_manager: Option<web::Data<UploadManager>>,
    mut queue: mpsc::Receiver<QueuedConnection>,
) {
    let site = web::Data::new(site);
    let service_for = |purpose| service(site.clone(), upload_manager.clone(), purpose);
    let (Ok(proxied), Ok(bosh), Ok(pages)) = (
        service_for(ConnectionPurpose::Proxied).await,
        service_for(ConnectionPurpose::Bosh).await,
        service_for(ConnectionPurpose::Pages).await,
    ) else {
        tracing::error!(
            "could not start the public HTTP port; check the limits on threads and open files, and \
             restart the server"
        );
        return;
    };
    while let Some(QueuedConnection { connect, address, purpose }) = queue.recv().await {
        let connection = match connect() {
            Ok(connection) => connection,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "could not move a connection to another thread; the client has to reconnect. If this \
                     continues, check the limit on open files"
                );
                continue;
            }
        };
        let service = match purpose {
            ConnectionPurpose::Proxied => &proxied,
            ConnectionPurpose::Bosh => &bosh,
            ConnectionPurpose::Pages => &pages,
        };
        let (connection, progress) = stall::watch(raw_path::encode(connection));
        let served = service.call((connection, Some(SocketAddr::new(address, 0))));
        actix_web::rt::spawn(async move {
            tokio::select! {
                served = served => if let Err(error) = served {
                    tracing::debug!(%address, ?error, "an HTTP connection failed; the client can reconnect, \
                        so no action is needed");
                },
                () = progress.stalled(STALL_TIMEOUT) => tracing::debug!(%address, "closed an idle HTTP connection"),
            }
        });
    }
}

/// The service that handles the requests of a connection.
async fn service(
    site: web::Data<PublicSite>,
    upload_manager: Option<web::Data<UploadManager>>,
    purpose: ConnectionPurpose,
) -> Result<
    impl Service<(Box<dyn HttpIo>, Option<SocketAddr>), Response = (), Error: std::fmt::Debug, Future: 'static>,
    (),
> {
    let keep_alive = if purpose == ConnectionPurpose::Proxied {
        KeepAlive::Disabled
    } else {
        KeepAlive::Timeout(IDLE_TIMEOUT)
    };
    let account = |app: &mut web::ServiceConfig| {
        if let Some(pages) = &site.account {
            pages.0(app);
        }
    };
    let mut app = App::new()
        .app_data(site.clone())
        .app_data(purpose)
        .configure(account)
        .configure(routes::configure_all);
    if let Some(upload_manager) = upload_manager {
        app = app.app_data(upload_manager);
    }
    let app = app.into_factory().map_err(|error: actix_web::Error| error.error_response());
    let service = HttpService::build()
        .keep_alive(keep_alive)
        .client_request_timeout(REQUEST_HEAD_TIMEOUT)
        .client_disconnect_timeout(LINGER_TIMEOUT)
        .h1(map_config(app, |()| AppConfig::default()));
    service.new_service(()).await
}
