//! Sends push notifications to the operator's own apps, by Firebase Cloud Messaging, Apple's service and Web Push.
//!
//! It knows no accounts, and never retries. [`PushApp::send`] makes one call, and interprets the response. Only a
//! response about the device itself counts as "gone", so a wrong setting removes no registration.

mod apns;
mod app;
mod content;
mod fcm;
mod jwt;
mod limits;
mod web_push;

pub use app::{PushApp, PushAppSettings, PushCallResult, PushServiceKind};
