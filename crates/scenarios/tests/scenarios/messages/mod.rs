//! Messages between accounts: delivery, errors, copies and the archive.

mod archive;
mod backend;
mod carbons;
mod clocks;
mod deletion;
mod delivery;
mod errors;
mod federation;
mod overflow;
mod paged;
mod reliable_delivery;
mod stranded;
mod submissions;
