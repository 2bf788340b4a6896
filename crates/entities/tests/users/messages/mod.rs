//! Messages between accounts: delivery, errors, copies and the archive.

mod archive;
mod carbons;
mod clocks;
mod delivery;
mod errors;
mod kept;
mod others;
mod overflow;
mod paged;
mod stranded;
mod submissions;
