//! Users as transcripts: the stanzas that clients send, and those that each of them gets.

#![allow(clippy::unwrap_used, reason = "a test that panics has failed")]

mod account;
mod archive;
mod attaching;
mod avatars;
mod blocking;
mod calls;
mod carbons;
mod cards;
mod client;
mod commands;
mod components;
mod counting;
mod delegation;
mod delivery;
mod errors;
mod guests;
mod internal;
mod invited;
mod iq;
mod kept;
mod logging_in;
mod lost_abroad;
mod nodes;
mod online;
mod others;
mod paged;
mod personal_access;
mod personal_interests;
mod personal_nodes;
mod personal_remote;
mod personal_subscribers;
mod presence;
mod private_storage;
mod push;
mod registration;
mod remote;
mod remote_rooms;
mod removed_names;
mod reports;
mod request;
mod returned;
mod rooms;
mod roster;
mod scene;
mod stored;
mod stranded;
mod stream_management;
mod subscriptions;
mod superseded;
mod taking_over;
mod uploads;
mod whispers;

use scene::{Scene, error};
