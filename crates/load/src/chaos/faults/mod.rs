//! The faults: their names, the schedule, and how each is caused and healed on the testbed.

mod inject;
mod kind;
mod schedule;

use std::rc::Rc;

use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) use self::kind::Kind;
pub(crate) use self::schedule::{Entry, Schedule};
use super::history::{Episode, Millis};
use super::testbed::Testbed;
use super::traffic::Traffic;

/// Carries out the schedule, whose times count from `start`, and returns when all is healed.
///
/// A fault that takes longer than planned delays those that were planned after its end. Faults that could only begin
/// after `end` are left out.
pub(crate) async fn carry_out(
    schedule: &Schedule,
    testbed: Option<&Rc<Testbed>>,
    traffic: &Rc<Traffic>,
    (start, end): (Millis, Millis),
) -> Result<(), String> {
    let (clock, mut running) = (traffic.clock, JoinSet::new());
    let mut earlier = Vec::<(Millis, watch::Sender<()>)>::new();
    for entry in schedule.entries().iter().copied() {
        clock.wait_until((start + entry.at).min(end)).await;
        for (_, fault) in earlier.iter().filter(|(planned_end, _)| *planned_end <= entry.at) {
            fault.closed().await;
        }
        while let Some(result) = running.try_join_next() {
            result.map_err(|error| error.to_string())??;
        }
        if clock.now() >= end {
            if let Some(testbed) = testbed {
                let why = "because the faults before it took longer than planned";
                testbed.remark(format!("{} was left out, {why}", entry.name()));
            }
            continue;
        }
        let (fault, lasts) = watch::channel(());
        earlier.push((entry.at + entry.duration, fault));
        let (testbed, traffic) = (testbed.cloned(), traffic.clone());
        running.spawn_local(async move {
            let result = cause(entry, testbed.as_deref(), &traffic).await;
            drop(lasts);
            result
        });
    }
    while let Some(result) = running.join_next().await {
        result.map_err(|error| error.to_string())??;
    }
    Ok(())
}

/// Causes and heals one fault, and records its times.
async fn cause(entry: Entry, testbed: Option<&Testbed>, traffic: &Traffic) -> Result<(), String> {
    let name = entry.name();
    let number = {
        let faults = &mut traffic.history.borrow_mut().faults;
        faults.push(Episode {
            name: name.clone(),
            is_of_clients: entry.kind.is_of_clients(),
            from: traffic.clock.now(),
            until: None,
        });
        faults.len() - 1
    };
    inject::inject(entry, testbed, traffic).await.map_err(|error| format!("{name}: {error}"))?;
    if let Some(episode) = traffic.history.borrow_mut().faults.get_mut(number) {
        episode.until = Some(traffic.clock.now());
    }
    Ok(())
}
