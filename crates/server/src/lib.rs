//! The stentor program: command line, wiring, start and stop.
//!
//! | folder | subject |
//! |---|---|
//! | `cli/` | the commands that need no running server |
//! | `cli/check/` | the parts of `stentor check`, such as the test of TURN servers |
//! | `cli/init/` | the parts of `stentor init`, such as the keys for an app |
//! | `cli/setup/` | the parts of `stentor setup`, such as coturn's configuration |
//! | `cli/transfer/` | the commands for import and export |
//! | `wiring/` | builds the server's parts from the settings |
//! | `process/` | logging, systemd and shutdown |

pub mod cli;
pub mod fuzz;
pub mod limits;
mod process;
mod running;
mod serve;
mod wiring;
