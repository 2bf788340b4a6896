//! Opens the store, and joins and leaves the cluster.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;
use std::time::Duration;

use stentor_admin::AdminContext;
use stentor_auth::ServerSecret;
use stentor_cluster::{ClusterMembershipEnd, GossipKeys};
use stentor_config::{Config, describe_difference, read_gossip_keys, settings_digest};
use stentor_runtime::ClusterMembership;
use stentor_runtime::cluster::{
    ClusterCertificates, ClusterConfig, ClusterEndpoint, ClusterHandle, ClusterJoinError, ClusterJoiner,
    ClusterMembershipEndedError, JoinedClusterMember,
};
use stentor_store::{LaneId, Store, StoreSecret};
use tokio::sync::oneshot;

use super::database::{DatabaseConnector, database_settings};
use super::error::{ServeError, UnusableFileError, unusable_file};
use super::level;
use super::ports::listen_hint;
use super::secret::{proposed_secret, secret};
use super::settings::{self, identity};
use super::standalone_lease;
use crate::limits::{LEASE_CHECK_INTERVAL, LEAVE_TIMEOUT, STOP_RECORD_TIMEOUT};

/// The store, membership and secret that the runtime needs to start.
pub(crate) struct StartupState {
    pub(crate) store: Store,
    pub(crate) membership: ClusterMembership,
    /// For a member: the joined cluster, which still needs the runtime.
    pub(crate) joined: Option<JoinedClusterMember>,
    /// The secret that all servers of this store share.
    pub(crate) secret: ServerSecret,
}

impl StartupState {
    fn new(store: Store, secret: StoreSecret, joined: Option<JoinedClusterMember>) -> Self {
        let membership =
            joined.as_ref().map_or_else(ClusterMembership::standalone, JoinedClusterMember::membership);
        Self {
            store: store.with_secret(Some(secret)),
            membership,
            joined,
            secret: ServerSecret::new(secret.0),
        }
    }
}

/// Opens the store. A member of a cluster joins first. This waits as long as the database does not respond, or a
/// dead member with this name has a lease.
pub(crate) async fn startup_state(config: &Config) -> Result<StartupState, ServeError> {
    if let Some(embedded) = config.store.embedded() {
        let is_store_used = stentor_store::is_used_directory(&embedded.directory);
        let store = run_blocking(move || level::raise_if_old(Store::open(&embedded)?)).await??;
        return Ok(StartupState::new(store, secret(&config.data, is_store_used)?, None));
    }
    let settings = database_settings(config)?;
    let offered = proposed_secret(&config.data)?;
    tracing::info!(url = config.store.url, "opening the store");
    let claimed_by = config.cluster.as_ref().map(|member| member.id.clone());
    let name = config.cluster.as_ref().map(|member| member.name.clone());
    let data = config.data.clone();
    let opened = run_blocking(move || {
        if name.is_some() {
            level::refuse_if_old(&*settings)?;
        }
        let mut database = settings.open()?;
        database.check_complete()?;
        if let Some(name) = &name {
            standalone_lease::refuse_if_held(&mut *database, name, &data)?;
        }
        claimed_by.map_or(Ok(()), |cluster| database.claim(&cluster))?;
        let secret = database.secret(offered)?;
        settings.warn_of_connections(name.as_deref());
        warn_of_risks(&*settings);
        Ok::<_, ServeError>((database, secret))
    });
    let (mut database, secret) = opened.await??;
    let Some(member) = &config.cluster else {
        let data = config.data.clone();
        let is_permanent = config.store.allow_sleep;
        let store = run_blocking(move || {
            let backend = database.standalone_backend()?;
            standalone_lease::hold(database, &data, is_permanent)?;
            level::raise_if_old(Store::from_backend(backend)?)
        });
        return Ok(StartupState::new(store.await??, secret, None));
    };
    let prepared = run_blocking(move || {
        let salt = stentor_jobs::domains::salt(&*database).map_err(ServeError::Lane)?;
        database.reserve_connections()?;
        Ok::<_, ServeError>((database, salt))
    });
    let (database, salt) = prepared.await??;
    let mut joining = cluster(config, member)?;
    joining.settings ^= salt;
    tracing::info!(name = member.name, cluster = member.id, "joining");
    let joined = ClusterJoiner::join(joining, database.register()).await;
    let joined = joined.map_err(|error| join_error(error, config, salt))?;
    tracing::info!(member = joined.member().0, "joined");
    let lane = LaneId { member: joined.member(), lane: 0 };
    let store = run_blocking(move || {
        Store::from_backend(database.backend(lane).map_err(ServeError::Lane)?).map_err(ServeError::from)
    });
    Ok(StartupState::new(store.await??, secret, Some(joined)))
}

/// Warns if the database could lose acknowledged writes. The server starts nevertheless: the operator may want that.
fn warn_of_risks(settings: &dyn DatabaseConnector) {
    match settings.risks() {
        Ok(risks) => {
            for reason in risks {
                tracing::warn!(
                    reason,
                    "the database could lose acknowledged messages; change the database setting in the \
                     reason field"
                );
            }
        }
        Err(error) => tracing::debug!(%error, "could not read the database's settings; continuing without \
            this check. `stentor check database` repeats it"),
    }
}

/// Runs work that waits for the store on a thread of its own, so that signals are still handled. If a signal ends the
/// start, nobody waits for the thread.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ServeError> {
    let (done, result) = oneshot::channel();
    let thread = thread::Builder::new().name("stentor-start".to_owned());
    let run = move || drop(done.send(work()));
    thread.spawn(run).map_err(|error| ServeError::TaskFailed(error.to_string()))?;
    result.await.map_err(|_| ServeError::TaskFailed("its thread panicked".to_owned()))
}

fn cluster(
    config: &Config,
    member: &stentor_config::ClusterConfig,
) -> Result<ClusterConfig, UnusableFileError> {
    let endpoint = |bind: SocketAddr, advertised: Option<SocketAddr>| ClusterEndpoint {
        bind,
        advertised: advertised.unwrap_or(bind),
    };
    Ok(ClusterConfig {
        name: member.name.as_str().into(),
        cluster: member.id.as_str().into(),
        link: endpoint(member.link, member.advertise_link),
        gossip: endpoint(member.gossip, member.advertise_gossip),
        weight: u16::try_from(member.weight).unwrap_or(u16::MAX),
        settings: settings_digest(config),
        tls: tls(member)?,
        keys: keys(member)?,
        wire: ClusterConfig::WIRE,
    })
}

pub(crate) fn tls(member: &stentor_config::ClusterConfig) -> Result<ClusterCertificates, UnusableFileError> {
    let (chain, key) = identity(&member.certificate, &member.key)?;
    Ok(ClusterCertificates { ca: settings::chain(&member.authority)?, chain, key })
}

fn keys(member: &stentor_config::ClusterConfig) -> Result<GossipKeys, UnusableFileError> {
    let path = &member.gossip_keys;
    let keys = read_gossip_keys(path).map_err(|error| unusable_file(path, error))?;
    GossipKeys::new(&keys).ok_or_else(|| {
        unusable_file(path, "it has no keys, or too many; `stentor cluster key` creates a key")
    })
}

/// Applies the current certificates and gossip keys from the files of the configuration.
pub(crate) fn reload_member_keys(
    handle: &ClusterHandle,
    member: &stentor_config::ClusterConfig,
) -> Result<(), UnusableFileError> {
    let keys = keys(member)?;
    handle.set_tls(tls(member)?).map_err(|error| unusable_file(&member.certificate, error))?;
    handle.set_gossip_keys(keys);
    Ok(())
}

/// Tells the other members that this one has not crashed. It comes first, while all members still serve their slots.
pub(crate) async fn record_orderly_stop(handle: &ClusterHandle, context: &AdminContext) {
    tokio::select! {
        () = context.record_orderly_stop() => return,
        () = wait_for_lease_expiry(handle) => {}
        () = tokio::time::sleep(STOP_RECORD_TIMEOUT) => {}
    }
    tracing::warn!(
        "could not record that this server was stopped; the other cluster members may report it as crashed"
    );
}

/// Moves the member's slots to others, within this time.
pub(crate) async fn drain_member(handle: &ClusterHandle, time: Duration) {
    handle.drain();
    tokio::select! {
        () = handle.drained() => {}
        _ = handle.ended() => {}
        () = wait_for_lease_expiry(handle) => {
            tracing::warn!("this server's lease has expired, so it cannot hand over accounts; other cluster \
                 members take them over once it has stopped");
        }
        () = tokio::time::sleep(time) => tracing::warn!("could not hand over all accounts in time; other cluster members take over the rest once \
             this server has stopped"),
    }
}

/// Resolves when this member's lease has expired, because the store does not respond. Then no slot can be moved.
async fn wait_for_lease_expiry(handle: &ClusterHandle) {
    while handle.status().await.is_some_and(|status| status.lease_ms > 0) {
        tokio::time::sleep(LEASE_CHECK_INTERVAL).await;
    }
}

/// Removes the member from the cluster, so that nobody has to wait for the end of its lease.
pub(crate) async fn leave_cluster(handle: &ClusterHandle) {
    handle.leave();
    if tokio::time::timeout(LEAVE_TIMEOUT, handle.ended()).await.is_err() {
        handle.abandon();
        tracing::warn!(
            "the store did not respond; the other cluster members remove this server once its lease \
                 has expired"
        );
    }
}

/// Advice for a member that could not join.
pub(crate) fn join_hint(error: &ClusterJoinError) -> String {
    match error {
        ClusterJoinError::Bind(address, why) => listen_hint(*address, why, "cluster.link or cluster.gossip"),
        _ => String::new(),
    }
}

/// The error of a member that could not join. If a setting differs, it names the setting.
fn join_error(error: ClusterJoinError, config: &Config, salt: u64) -> ServeError {
    let ClusterJoinError::Ended(ClusterMembershipEndedError(ClusterMembershipEnd::SettingsDiffer {
        theirs,
        ..
    })) = error
    else {
        return error.into();
    };
    ServeError::SettingMismatch(error, describe_difference(config, theirs ^ salt))
}

/// Replaces this process by one with the same program, arguments and environment. It joins as another incarnation, so
/// nothing from the old process can be sent any more. Returns only if the system refuses.
pub(crate) fn reexec() -> std::io::Error {
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "stentor".into());
    // The program's file may have been replaced or removed since.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let program = program.unwrap_or_else(|| "/proc/self/exe".into());
    Command::new(program).arg0(name).args(arguments).exec()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn cluster_port_in_use_is_reported_with_advice() {
        let error =
            ClusterJoinError::Bind(([10, 0, 0, 1], 5280).into(), std::io::ErrorKind::AddrInUse.into());
        let message = ServeError::from(error).to_string();
        let expected = "cluster: the cluster's address 10.0.0.1:5280 cannot be bound: address in use. \
                        To find the process that uses the port, run `ss -tulnp 'sport = :5280'` as root. Stop that \
                        process, or set another port in cluster.link or cluster.gossip";
        assert_eq!(message, expected);
    }

    #[test]
    fn different_settings_are_named() {
        let config = |keep: &str| {
            let text = format!(
                "[[host]]\ndomain = 'a.example'\ncertificate = 'a.crt'\nkey = 'a.key'\nkeep = {keep}\n"
            );
            Config::parse(Path::new("s.toml"), &text, &[]).expect("no mistakes").config
        };
        let theirs = settings_digest(&config("true"));
        let membership_end =
            ClusterMembershipEnd::SettingsDiffer { name: "b".into(), other: "a".into(), theirs };
        let message = join_error(
            ClusterJoinError::Ended(ClusterMembershipEndedError(membership_end)),
            &config("false"),
            0,
        )
        .to_string();
        let expected = "cluster: the settings that all cluster members must share differ between \"b\" and \"a\": \
                        `keep` of the host a.example is false on this cluster member, and true on the others. All cluster \
                        members need the same hosts and `keep`; to compare them, run `stentor check` on each";
        assert_eq!(message, expected);
    }
}
