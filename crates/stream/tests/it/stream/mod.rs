//! Tests client streams from the client's side: transcripts, every stream error of the RFC, a real SCRAM login,
//! hostile input, and input split into arbitrary chunks.

mod errors;
mod fuzz;
mod harness;
mod scram;
mod sizes;
mod stages;
mod transcripts;
