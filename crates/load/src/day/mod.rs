//! The `day` command: a mixed workload of users with a phone and a laptop, in compressed time.
//!
//! The users form meshes of mutual contacts, and each mesh has one room. One task plays the [`script`] of a mesh, step
//! by step, on its [`devices`]. A step begins when the one before it is complete. So every server gets the same steps
//! in the same order, and a slow server only takes longer. The [`ledger`] knows which device still lacks which message.

mod devices;
mod ledger;
mod profile;
mod script;
mod stanzas;
mod stats;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use self::profile::{MESH_USERS, WAKE_UPS_PER_DAY};
use self::script::MeshScript;
pub(crate) use self::stats::{DayReport, DayStats};
use crate::link::ClientLink;
use crate::report::LoadReport;
use crate::run::{LoadRun, run_groups};
use crate::shared_options::{CommonArgs, SecondsArg, resolve};
use crate::target::ResumptionPolicy;
use crate::{component, element, process};

/// The clients ask the server to keep the stream of a sleeping phone for this long.
const RESUME_SECONDS: u32 = 3_600;
const MESH_WAKE_UPS_PER_DAY: u32 = MESH_USERS * WAKE_UPS_PER_DAY;
const DAYS_MAX: f64 = 100_000.0;
const DAY_LENGTH_MAX: Duration = Duration::from_secs(86_400);

/// The command line options of this command.
#[derive(Debug, Args)]
pub(crate) struct DayArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Number of days that each user goes through. With 0, all devices only log in
    #[arg(long, default_value_t = 1.0)]
    days: f64,
    /// Number of days that are played first, as fast as possible and without being measured. A short slice of a day
    /// then finds unread messages, and phones that have slept
    #[arg(long, default_value_t = 0.0, value_name = "DAYS")]
    warm_up_days: f64,
    /// Seconds into which a day is compressed. It takes longer if the server is too slow. 0: as fast as possible
    #[arg(long, default_value = "120", value_name = "SECONDS")]
    day_seconds: SecondsArg,
    /// Domain of the rooms [default: rooms.DOMAIN]
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
    /// Domain of a component (XEP-0114), as which the generator receives the phones' push notifications [default:
    /// phones do not register for push]
    #[arg(long, value_name = "DOMAIN", requires_all = ["push_connect", "push_secret"])]
    push_domain: Option<String>,
    /// Host or address, and port, at which the server accepts that component
    #[arg(long, value_name = "HOST:PORT", requires = "push_domain")]
    push_connect: Option<String>,
    /// Secret of that component
    #[arg(long, value_name = "SECRET", requires = "push_domain")]
    push_secret: Option<String>,
    /// Runs with the same seed play the same steps
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Write a line to this file for each latency of a message: the Unix time, and the latency in milliseconds
    #[arg(long, value_name = "FILE")]
    latency_log: Option<PathBuf>,
}

/// The settings and counters that all meshes share.
struct DayPlan {
    meshes: u32,
    /// The number of times that a phone wakes up in each mesh.
    wake_ups: u64,
    /// The number of wake-ups in each mesh before the measurement.
    warm_up_wake_ups: u64,
    /// The time between two wake-ups in a mesh.
    interval: Duration,
    seed: u64,
    room_service: String,
    push_domain: Option<String>,
    stats: DayStats,
}

impl DayPlan {
    /// The number of a mesh's first wake-up, which decides when its rare events happen. The meshes of a run, and runs
    /// with consecutive seeds, measure consecutive numbers. So even short slices have the day's proportions together.
    fn first_wake_up(&self, mesh: u32) -> u64 {
        (self.seed % 1_000 * u64::from(self.meshes) + u64::from(mesh)) * self.wake_ups
    }
}

impl DayArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let common = &self.common;
        let plan = Arc::new(self.plan()?);
        let resumption = ResumptionPolicy { seconds: RESUME_SECONDS, stay_away: 0, away_seconds: 0 };
        let run = LoadRun::new("day", common.resuming_target(resumption)?, common);
        let run = Arc::new(run.map_err(|error| error.to_string())?);
        if let (Some(domain), Some(connect), Some(secret)) =
            (&self.push_domain, &self.push_connect, &self.push_secret)
        {
            let link =
                connect_push_service(domain, secret, resolve(connect)?, run.target.login_timeout).await?;
            tokio::spawn(serve_pushes(link, run.clone(), plan.clone()));
        }
        let scripts: Vec<MeshScript> =
            (0..plan.meshes).map(|number| MeshScript::new(&run, &plan, common.first, number)).collect();
        let measured = run_groups(&run, scripts).await;
        plan.stats.check_latency_log()?;
        crate::print(&LoadReport::new(&run, &measured, "delivery").with_day(&plan.stats), common)
    }

    fn plan(&self) -> Result<DayPlan, String> {
        let common = &self.common;
        let meshes = common.clients / MESH_USERS;
        if meshes == 0 {
            return Err(format!("--clients must be at least {MESH_USERS}: each user has 10 contacts"));
        }
        if common.has_quota() {
            return Err(
                "--seconds and --count do not apply to a day: use --days and --day-seconds".to_owned()
            );
        }
        if self.day_seconds.0 > DAY_LENGTH_MAX {
            return Err(format!("--day-seconds must be at most {}", DAY_LENGTH_MAX.as_secs()));
        }
        let files = process::raise_open_files_limit().map_err(|error| format!("open files: {error}"))?;
        if 2 * u64::from(common.clients) + 50 > files {
            return Err(format!(
                "each user needs two open files, and the limit is {files}; raise it with ulimit -n"
            ));
        }
        Ok(DayPlan {
            meshes,
            wake_ups: wake_ups_in(self.days, "--days")?,
            warm_up_wake_ups: wake_ups_in(self.warm_up_days, "--warm-up-days")?,
            interval: self.day_seconds.0 / MESH_WAKE_UPS_PER_DAY,
            seed: self.seed,
            room_service: self.service.clone().unwrap_or_else(|| format!("rooms.{}", common.domain)),
            push_domain: self.push_domain.clone(),
            stats: DayStats::new(meshes * MESH_USERS, self.latency_log.as_deref())?,
        })
    }
}

/// The wake-ups of one mesh in so many days. `option` names the days in an error.
fn wake_ups_in(days: f64, option: &str) -> Result<u64, String> {
    if !(0.0..=DAYS_MAX).contains(&days) {
        return Err(format!("{option} must be from 0 to {DAYS_MAX}"));
    }
    Ok((days * f64::from(MESH_WAKE_UPS_PER_DAY)).round() as u64)
}

async fn connect_push_service(
    domain: &str,
    secret: &str,
    address: SocketAddr,
    timeout: Duration,
) -> Result<ClientLink, String> {
    match tokio::time::timeout(timeout, component::log_in(domain, secret, address)).await {
        Ok(Ok(link)) => Ok(link),
        Ok(Err(error)) => Err(format!("the component {domain} cannot log in at {address}: {error}")),
        Err(_) => Err(format!("the component {domain} got no response from {address}")),
    }
}

/// Counts push notifications (XEP-0357) until the connection ends. The link itself responds to them.
async fn serve_pushes(mut link: ClientLink, run: Arc<LoadRun>, plan: Arc<DayPlan>) {
    let mut text = String::new();
    loop {
        if let Err(error) = link.read_element(&mut text).await {
            run.stats.record_error(&error);
            return;
        }
        if element::descendant(&text, "publish").is_some() {
            plan.stats.count("pushes");
        }
    }
}
