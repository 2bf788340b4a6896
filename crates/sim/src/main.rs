//! Runs the simulator, one seed after the other: `stentor-sim [--members N] [--calm] [--federated] [--devices]
//! [--listeners] [--scripts] [--upgrade] [--abandoned] [--small-inboxes] [--mixed] [--seeds N] [--from N] [--seed N]
//! [--trace]`.

use std::process::ExitCode;
use stentor_sim::{Coverage, SimOptions, run};

fn main() -> ExitCode {
    let mut from = 0;
    let mut count = 200;
    let mut members = None;
    let mut is_mixed = false;
    let mut options = SimOptions::default();
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let number = |text: Option<String>| text.and_then(|text| text.parse::<u64>().ok());
        let taken = match argument.as_str() {
            "--trace" => {
                options.traces = true;
                Some(())
            }
            "--calm" => {
                options.is_fault_free = true;
                Some(())
            }
            "--federated" => {
                options.is_federated = true;
                Some(())
            }
            "--devices" => {
                options.has_devices = true;
                Some(())
            }
            "--scripts" => {
                options.has_scripts = true;
                Some(())
            }
            "--listeners" => {
                options.has_listeners = true;
                Some(())
            }
            "--upgrade" => {
                options.has_upgrade = true;
                Some(())
            }
            "--abandoned" => {
                options.has_abandoned_logins = true;
                Some(())
            }
            "--small-inboxes" => {
                options.has_small_inboxes = true;
                Some(())
            }
            "--mixed" => {
                is_mixed = true;
                Some(())
            }
            "--members" => {
                number(arguments.next()).map(|number| members = Some(number.clamp(1, 16) as usize))
            }
            "--seeds" => number(arguments.next()).map(|number| count = number),
            "--from" => number(arguments.next()).map(|number| from = number),
            "--seed" => number(arguments.next()).map(|number| {
                from = number;
                count = 1;
            }),
            _ => None,
        };
        if taken.is_none() {
            eprintln!(
                "usage: stentor-sim [--members N] [--calm] [--federated] [--devices] [--listeners] [--scripts] [--upgrade] [--abandoned] [--small-inboxes] [--mixed] [--seeds N] [--from N] [--seed N] [--trace]"
            );
            return ExitCode::from(2);
        }
    }
    options.members = members.unwrap_or(if options.is_federated { 3 } else { 1 });
    let mut coverage = Coverage::default();
    let mut failures = 0;
    for seed in from..from.saturating_add(count) {
        let options = if is_mixed { options.mixed(seed) } else { options };
        match run(seed, options) {
            Ok(covered) => coverage.add(&covered),
            Err(failure) => {
                println!("{failure}");
                failures += 1;
            }
        }
    }
    println!("{count} seeds, {failures} failed\n{coverage}");
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
