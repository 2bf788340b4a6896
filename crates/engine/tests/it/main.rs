//! The engine, through its public interface.

mod attachment;
mod offers;
mod room_cursors;
mod shell;
mod supervisor;
