//! Streams between servers: our two ends with each other, and attacks by a peer.

mod bidi;
mod hostile;
mod pair;
mod proofs;
