//! The rights of components over a user: delegated namespaces and privileges.

mod xep_0355_delegation;
mod xep_0355_discovery;
mod xep_0356_privileges;

pub(crate) use xep_0355_delegation::DelegationListener;
pub(crate) use xep_0356_privileges::PrivilegeListener;
