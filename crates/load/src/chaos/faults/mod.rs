//! The faults: their names, the schedule, and how each is caused and healed on the testbed.

mod inject;
mod kind;
mod schedule;

use std::rc::Rc;

use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) use self::kind::FaultKind;
pub(crate) use self::schedule::{FaultSchedule, ScheduledFault};
use super::history::{FaultRecord, Millis};
use super::testbed::ChaosTestbed;
use super::traffic::TrafficState;

/// Executes the schedule, whose times count from `start`, and returns when all faults are healed.
///
/// A fault that takes longer than planned delays those that were planned after its end. Faults that could only begin
/// after `end` are left out.
pub(crate) async fn execute(
    schedule: &FaultSchedule,
    testbed: Option<&Rc<ChaosTestbed>>,
    traffic: &Rc<TrafficState>,
    (start, end): (Millis, Millis),
) -> Result<(), String> {
    let clock = traffic.clock;
    let mut running = JoinSet::new();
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
                testbed.add_remark(format!("{} was skipped, {why}", entry.name()));
            }
            continue;
        }
        let (fault, in_progress) = watch::channel(());
        earlier.push((entry.at + entry.duration, fault));
        let testbed = testbed.cloned();
        let traffic = traffic.clone();
        running.spawn_local(async move {
            let result = run_fault(entry, testbed.as_deref(), &traffic).await;
            drop(in_progress);
            result
        });
    }
    while let Some(result) = running.join_next().await {
        result.map_err(|error| error.to_string())??;
    }
    Ok(())
}

/// Causes and heals one fault, and records its times.
async fn run_fault(
    fault: ScheduledFault,
    testbed: Option<&ChaosTestbed>,
    traffic: &TrafficState,
) -> Result<(), String> {
    let name = fault.name();
    let number = {
        let faults = &mut traffic.history.borrow_mut().faults;
        faults.push(FaultRecord {
            name: name.clone(),
            is_client_fault: fault.kind.is_client_fault(),
            from: traffic.clock.now(),
            until: None,
        });
        faults.len() - 1
    };
    inject::inject(fault, testbed, traffic).await.map_err(|error| format!("{name}: {error}"))?;
    if let Some(fault_record) = traffic.history.borrow_mut().faults.get_mut(number) {
        fault_record.until = Some(traffic.clock.now());
    }
    Ok(())
}
