//! The entity of another server or a component.

mod domain;

pub use domain::RemoteDomain;
