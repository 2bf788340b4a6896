//! Client streams as clients see them: transcripts, every stream error of the RFC, a real SCRAM login, hostile input,
//! and input in any pieces.

mod errors;
mod fuzz;
mod harness;
mod scram;
mod sizes;
mod stages;
mod transcripts;
