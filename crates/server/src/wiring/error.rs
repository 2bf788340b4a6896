//! Errors that prevent the server from starting or continuing.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use stentor_admin::ControlErrorKind;
use stentor_admin::cli::CliErrorKind;
use stentor_admin::socket::ControlBindError;
use stentor_cluster::ClusterMembershipEnd;
use stentor_engine::FormatLevel;
use stentor_runtime::cluster::ClusterJoinError;

use super::cluster;
use super::database::BoxedDatabaseError;
use super::ports::listen_hint;

/// An error that prevents the server from starting or continuing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServeError {
    /// The data folder cannot be created or used.
    #[error(
        "{}: {source}. Create this directory, and give the server's user write access to it",
        path.display()
    )]
    Data {
        /// The folder.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The store cannot be opened.
    #[error("store: {0}")]
    Store(#[from] stentor_store::StoreOpenError),
    /// The shared store cannot be opened.
    #[error("store: {0}")]
    Database(#[from] BoxedDatabaseError),
    /// The store gives this member no connection for writing.
    #[error("store: {0}")]
    Lane(stentor_store::StoreError),
    /// The store's level rose while this server started.
    #[error(
        "store: it has format level {}, but this program supports {}: use a later version of this \
             program",
        .0, FormatLevel::SUPPORTED
    )]
    Level(FormatLevel),
    /// The cluster's store has a level at which this program does not run.
    #[error(
        "cluster: its store has format level {0}, but this version needs level {needed}. Nothing was changed. To \
         upgrade without downtime, install each release up to {release} in turn, on one server after another, and run \
         `stentor cluster upgrade finish` after each. Then install this version. Otherwise stop all cluster members, \
         and run `stentor store upgrade`",
        needed = FormatLevel::PREVIOUS,
        release = FormatLevel::PREVIOUS_RELEASE
    )]
    OldCluster(FormatLevel),
    /// An old store cannot be raised.
    #[error("store: its format level could not be raised: {0}. Start the server again")]
    Raise(#[from] stentor_store::FormatLevelError),
    /// A part of the start failed on its own thread.
    #[error("the server could not start: {0}. Check the log for the cause, and start the server again")]
    TaskFailed(String),
    /// The cluster did not accept this member.
    #[error("cluster: {}{}", .0, cluster::join_hint(.0))]
    Join(#[from] ClusterJoinError),
    /// The cluster did not accept this member, because a setting differs from that of the other members.
    #[error(
        "cluster: {0}: {1}. All cluster members need the same hosts and `keep`; to compare them, \
             run `stentor check` on each"
    )]
    SettingMismatch(ClusterJoinError, String),
    /// A single server runs on the database of this member.
    #[error(
        "cluster: a single server is running on this database, so the member {0} does not join. Nothing was \
         changed. If {0} was removed from the cluster, disable its service. To form a cluster, stop the single \
         server first"
    )]
    SingleServerRuns(String),
    /// A single server that renews no lease has the database of this member.
    #[error(
        "cluster: this database belongs to a single server with store.allow_sleep, so the member {0} does not join. \
         Nothing was changed. If {0} was removed from the cluster, disable its service. To form a cluster, first run \
         a single server on this database without that setting, and stop it"
    )]
    PermanentLease(String),
    /// A single server has run on the database since this member did.
    #[error(
        "cluster: a single server has used this database since the member {name} last ran, so {name} does not join. \
         Nothing was changed. If {name} was removed from the cluster, disable its service. To form a cluster again, \
         start that server as the first member. If it is gone, delete {}",
        mark.display()
    )]
    FormerMember { name: String, mark: PathBuf },
    /// The stored domains cannot be read, or the configuration does not fit them.
    #[error("domains: {0}")]
    Domains(String),
    /// A webhook cannot be used. The text names it.
    #[error("{0}")]
    Webhook(String),
    /// The key of an app cannot be used. The text names it.
    #[error("{0}")]
    PushApp(String),
    /// The stored certificates cannot be read, or their secret is missing.
    #[error("certificates: {0}")]
    Keystore(String),
    /// A login provider cannot be built from its settings.
    #[error("{0}")]
    Provider(String),
    /// The cluster has removed this member.
    #[error("cluster: {0}")]
    MemberRemoved(ClusterMembershipEnd),
    /// The state of this process is outdated. Another process must replace it, open the store, and join again.
    #[error("{0}")]
    RestartRequired(String),
    /// The store failed while the server ran. It has all acknowledged messages, but accepts no more.
    #[error(
        "the store failed, so the server stops: {0}. Acknowledged messages are kept. Check the disk or the \
         database, and start the server again"
    )]
    StoreFailed(String),
    /// A port cannot be bound.
    #[error("{setting}: cannot listen on {address}: {source}{}", listen_hint(*address, source, setting))]
    Listen {
        /// The setting that names it.
        setting: &'static str,
        /// The address.
        address: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// The thread of HTTP did not start.
    #[error("http: {0}. Check the system's limits on threads and open files")]
    Http(io::Error),
    /// A file that the configuration names, or one of the server's own, cannot be used.
    #[error(transparent)]
    UnusableFile(#[from] UnusableFileError),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] stentor_net::TlsError),
    /// The arbiters did not start.
    #[error(transparent)]
    Runtime(#[from] stentor_runtime::RuntimeStartError),
    /// The control socket cannot be created.
    #[error(transparent)]
    Control(#[from] ControlBindError),
    /// The system does not deliver signals.
    #[error("signals: {0}. Check the system's limit on open files, and start the server again")]
    Signals(io::Error),
}

impl ServeError {
    /// The machine-readable kind of this error.
    pub(crate) fn kind(&self) -> CliErrorKind {
        CliErrorKind::Refused(match self {
            // systemd does not retry after this kind. A member that did would join once the single server is stopped.
            Self::SingleServerRuns(_) | Self::PermanentLease(_) | Self::FormerMember { .. } => {
                return CliErrorKind::Configuration;
            }
            Self::Control(ControlBindError::Running { .. }) => ControlErrorKind::Conflict,
            Self::Data { source, .. }
            | Self::Listen { source, .. }
            | Self::Control(ControlBindError::Io { source, .. }) => ControlErrorKind::from_io_error(source),
            Self::Store(_) | Self::Database(_) | Self::Lane(_) | Self::Raise(_) => {
                ControlErrorKind::Unavailable
            }
            Self::Join(_)
            | Self::SettingMismatch(..)
            | Self::Domains(_)
            | Self::Webhook(_)
            | Self::PushApp(_)
            | Self::Keystore(_)
            | Self::Provider(_)
            | Self::Level(_)
            | Self::OldCluster(_)
            | Self::MemberRemoved(_)
            | Self::RestartRequired(_)
            | Self::UnusableFile(_)
            | Self::Tls(_) => ControlErrorKind::Refused,
            Self::TaskFailed(_)
            | Self::StoreFailed(_)
            | Self::Http(_)
            | Self::Runtime(_)
            | Self::Signals(_) => ControlErrorKind::Fault,
        })
    }
}

/// A file or setting of the configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {reason}")]
pub(crate) struct UnusableFileError {
    path: String,
    reason: String,
}

pub(crate) fn unusable_file(path: &Path, reason: impl ToString) -> UnusableFileError {
    UnusableFileError { path: path.display().to_string(), reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_cluster_is_led_to_the_previous_release() {
        let message = ServeError::OldCluster(FormatLevel::new(5)).to_string();
        let releases: Vec<&str> = message.split(' ').filter(|word| word.matches('.').count() == 2).collect();
        assert_eq!(releases, [FormatLevel::PREVIOUS_RELEASE], "{message}");
    }
}
