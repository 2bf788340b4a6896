//! What operators can ask of a server: the answers to the requests of the control socket.

mod activity;
mod archives;
mod audit;
mod cluster;
mod devices;
mod domains;
mod handler;
mod invitation_page;
mod invitations;
mod members;
mod qr;
mod rooms;
mod s2s;
mod server;
mod store;
mod users;

pub(crate) use handler::Desk;
pub(crate) use invitation_page::invitation_pages;
pub(crate) use members::{answer_members, domains_question};
pub(crate) use qr::qr_lines;
pub(crate) use server::{Connections, Phase, Server};
pub(crate) use store::write_backup;
pub(crate) use users::Operator;
