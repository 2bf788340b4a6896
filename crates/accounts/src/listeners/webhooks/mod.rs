//! The events of accounts for [webhooks](stentor_entity_core::webhooks).

mod account;
mod contacts;
mod devices;
mod lost_clients;
mod missed_in_rooms;

pub(crate) use account::AccountWebhooks;
pub(crate) use devices::DeviceEvents;
