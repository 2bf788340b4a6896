//! The parts of the server that the public port uses.

use std::fmt;
use std::path::PathBuf;

use actix_web::web;

use super::{BoshHandler, InvitationBackend, OperatorBranding, PasswordResetBackend, UploadSettings};
use crate::forms::FormReceipts;

/// The content of the public port.
#[derive(Debug)]
pub struct PublicSite {
    /// Finds the domains of this server.
    pub domains: Box<dyn SiteDomainSource>,
    /// Handles BOSH requests.
    pub bosh: BoshHandler,
    /// Finds invitations, and creates their accounts.
    pub invitations: Box<dyn InvitationBackend>,
    /// Checks and uses the links to reset passwords.
    pub resets: Box<dyn PasswordResetBackend>,
    /// Carries out each form once, however often a browser sends it.
    pub forms: Box<dyn FormReceipts>,
    /// The page on which users manage their accounts, if it is on.
    pub account: Option<ExtraRoutes>,
    /// How the operator appears on the pages.
    pub operator: OperatorBranding,
    /// The folder with the files of the chat for browsers.
    pub chat: PathBuf,
    /// Further host names of the port, which the links of imported files have.
    pub other_names: Vec<String>,
    /// The uploaded files of users. `None`: uploads are disabled.
    pub uploads: Option<UploadSettings>,
}

/// Adds the routes of pages that another crate provides.
pub struct ExtraRoutes(pub Box<dyn Fn(&mut web::ServiceConfig) + Send + Sync>);

impl fmt::Debug for ExtraRoutes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pages")
    }
}

/// The domains of this server. They can change while it runs.
pub trait SiteDomainSource: fmt::Debug + Send + Sync {
    /// The domain with this name, in any spelling.
    fn find(&self, name: &str) -> Option<SiteDomain>;

    /// The domain for requests with an unknown name.
    fn first(&self) -> Option<SiteDomain>;
}

/// A domain of this server.
#[derive(Clone, Debug)]
pub struct SiteDomain {
    /// Its name.
    pub name: String,
    /// The address by which its users reach the port: `https://example.org:5443`.
    pub url: String,
}

impl PublicSite {
    /// The domain of a request, from its `Host` header. An unknown name gets the first domain.
    pub(super) fn domain(&self, host: &str) -> Option<SiteDomain> {
        let name = host.rsplit_once(':').filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
        let name = name.map_or(host, |(name, _)| name);
        self.domains.find(name).or_else(|| self.domains.first())
    }
}

impl SiteDomain {
    /// The URL for streams over WebSocket.
    pub(super) fn websocket_url(&self) -> String {
        format!("{}/ws", self.url.replacen("https://", "wss://", 1))
    }
}
