//! The engine, through its public interface.

mod attachment;
mod heard;
mod keeper;
mod offers;
mod shell;
