//! Mechanisms, credentials and certificates, through the public interface.

mod certificates;
mod credentials;
mod fuzz;
mod offers;
mod oracle;
