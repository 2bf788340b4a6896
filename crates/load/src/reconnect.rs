//! Clients that lose their connection and resume their stream, as phones do.

use std::time::Instant;

use clap::Args;

use crate::fast::FastCredentials;
use crate::link::{ClientError, ClientLink};
use crate::resume::ResumeOutcome;
use crate::run::{ClientGroup, LoadRun};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;
use crate::target::ResumptionPolicy;

/// The number of seconds for which a lost stream should be resumable.
const RESUME_SECONDS: u32 = 300;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct ReconnectArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

/// One client.
struct ReconnectingClient {
    account: u32,
    index: u32,
    clients: u32,
    links: Vec<ClientLink>,
    /// `None` if the server does not offer tokens.
    token: Option<FastCredentials>,
}

impl ReconnectArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common } = self;
        let first = common.first;
        let clients = common.clients;
        let client = |index| ReconnectingClient {
            account: first + index,
            index,
            clients,
            links: Vec::new(),
            token: None,
        };
        let resumption =
            ResumptionPolicy { seconds: RESUME_SECONDS, stay_away: 0, away_seconds: RESUME_SECONDS };
        let target = common.resuming_target(resumption)?;
        crate::measure_at("reconnect", target, &common, (0..clients).map(client).collect(), "resumption")
            .await
    }
}

impl ReconnectingClient {
    /// Drops the connection, and resumes the stream on a new one.
    async fn resume(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let Some(stream) = self.links.pop().and_then(|mut link| link.suspend()) else {
            let response = "the server does not support stream resumption".to_owned();
            return Err(ClientError::Rejected { stage: "resumption", response });
        };
        let began = Instant::now();
        let link = match &mut self.token {
            Some(token) => run.target.resume_by_token(self.account, token, stream).await?,
            None => {
                let home = run.target.home_server(self.account);
                let mut suspended = Some(stream);
                let (link, outcome) =
                    run.target.reconnect(home, self.account, "load", &mut suspended).await?;
                if !matches!(outcome, ResumeOutcome::Resumed) {
                    RunStats::add(&run.stats.rejected, 1);
                }
                link
            }
        };
        run.stats.latency(began.elapsed());
        RunStats::add(&run.stats.received, 1);
        RunStats::add(&run.stats.round_trips, link.round_trips);
        self.links.push(link);
        Ok(())
    }
}

impl ClientGroup for ReconnectingClient {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let permit = run.logins.acquire().await.map_err(|_| ClientError::Closed)?;
        let with_token = run.target.log_in_for_token(self.account).await?;
        drop(permit);
        let link = match with_token {
            Some((link, token)) => {
                RunStats::add(&run.stats.logged_in, 1);
                self.token = Some(token);
                link
            }
            None => run.log_in(self.account, Some("load")).await?,
        };
        self.links.push(link);
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let deadline = run.deadline(Instant::now());
        for _ in 0..run.share(self.index.into(), self.clients.into()) {
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                break;
            }
            RunStats::add(&run.stats.sent, 1);
            self.resume(run).await?;
        }
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}
