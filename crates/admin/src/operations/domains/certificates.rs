//! `stentor certificate`: the certificates in the store. Only a caller with rights for the whole server may change
//! them, since all domains share the limits of the CA.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::certificates::CertificateEntry;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::InputFile;
use crate::target::AuditedDomain;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ResultPage,
};

/// The result of a change.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Changed")]
pub struct CertificateChangeReport {
    /// Warnings about the certificate.
    pub warnings: Vec<String>,
}

impl CertificateChangeReport {
    fn format_output(&self, done: &str) -> Vec<String> {
        self.warnings.iter().map(|text| format!("warning: {text}")).chain([done.to_owned()]).collect()
    }
}

/// Store a certificate and its key for a domain. All cluster members serve it from then on
///
/// The certificate replaces any stored certificate, and takes precedence over the domain's certificate files.
/// The key is encrypted with the secret in tls.secret_file.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddCertificate {
    /// The domain. A wildcard such as '*.example.org' applies to all stored domains that have no certificate
    /// of their own
    pub domain: String,
    /// PEM file with the certificate and its intermediate certificates
    pub certificate: InputFile,
    /// PEM file with the private key
    pub key: InputFile,
}

impl Operation for AddCertificate {
    const METADATA: OperationMetadata =
        OperationMetadata::new("certificate.add", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input()
            .global();
    type Output = CertificateChangeReport;

    fn target(&self) -> OperationTarget {
        certificate_target(&self.domain)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<CertificateChangeReport> {
        let chain = self.certificate.decoded()?;
        let key = self.key.decoded()?;
        Ok(CertificateChangeReport { warnings: context.keystore.add(&self.domain, &chain, &key).await? })
    }

    fn format_output(&self, report: &CertificateChangeReport) -> Vec<String> {
        report.format_output("the certificate is stored")
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.certificate.read()?;
        self.key.read()?;
        cli_session.call_and_print(&self).map(drop)
    }
}

/// List the certificates of all domains, and the state of their orders
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListCertificates {
    /// The last domain of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for ListCertificates {
    const METADATA: OperationMetadata =
        OperationMetadata::new("certificate.list", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<CertificateEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(None)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        match (&caller.domain, self.after) {
            (None, after) => {
                let (entries, has_more) = context.keystore.list(&after.unwrap_or_default()).await?;
                Ok(ResultPage::new(entries, has_more))
            }
            (Some(own), None) => Ok(ResultPage::new(vec![context.keystore.show(own).await?], false)),
            (Some(_), Some(_)) => Ok(ResultPage::new(Vec::new(), false)),
        }
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |entry: &CertificateEntry| {
            let optional = [&entry.expires, &entry.encrypted_by, &entry.order, &entry.next_order];
            let optional = optional.map(|text| text.as_deref().unwrap_or("-").to_owned());
            [entry.domain.clone(), entry.source.clone()].into_iter().chain(optional).collect()
        };
        let head = ["DOMAIN", "SOURCE", "EXPIRES", "SECRET", "ORDER", "NEXT ORDER"];
        let mut lines = table(&head, &page.entries.iter().map(row).collect::<Vec<_>>());
        for entry in &page.entries {
            lines.extend(problems(entry).map(|problem| format!("{}: {problem}", entry.domain)));
        }
        lines
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_pages(self, |list: &mut Self, last: &CertificateEntry| {
            list.after = Some(last.domain.clone())
        })
    }
}

fn problems(entry: &CertificateEntry) -> impl Iterator<Item = String> {
    let missing =
        entry.missing_names.iter().map(|(name, why)| format!("the certificate does not cover {name}: {why}"));
    entry.error.iter().cloned().chain(missing)
}

/// Show the certificate of one domain, and the state of its orders
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowCertificate {
    /// The domain, or a wildcard
    pub domain: String,
}

impl Operation for ShowCertificate {
    const METADATA: OperationMetadata =
        OperationMetadata::new("certificate.show", AdminRole::Read, OperationEffect::Reads);
    type Output = CertificateEntry;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain(&self.domain)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<CertificateEntry> {
        context.keystore.show(&self.domain).await
    }

    fn format_output(&self, entry: &CertificateEntry) -> Vec<String> {
        let fields = [
            ("source", Some(entry.source.clone())),
            ("names", Some(entry.names.join(", ")).filter(|names| !names.is_empty())),
            ("expires", entry.expires.clone()),
            ("secret", entry.encrypted_by.clone()),
            ("order", entry.order.clone()),
            ("next order", entry.next_order.clone()),
        ];
        let fields = fields.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}", value?)));
        fields.chain(problems(entry).map(|problem| format!("problem: {problem}"))).collect()
    }
}

/// Order a domain's certificate now, without waiting for its renewal or for the next attempt
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewCertificate {
    /// A domain with acme = true
    pub domain: String,
}

impl Operation for RenewCertificate {
    const METADATA: OperationMetadata =
        OperationMetadata::new("certificate.renew", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = CertificateChangeReport;

    fn target(&self) -> OperationTarget {
        certificate_target(&self.domain)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<CertificateChangeReport> {
        Ok(CertificateChangeReport { warnings: context.keystore.renew(&self.domain).await? })
    }

    fn format_output(&self, report: &CertificateChangeReport) -> Vec<String> {
        report.format_output("the order is scheduled; `stentor certificate list` shows its result")
    }
}

/// Delete a stored certificate and its key. The domain falls back to its certificate files, if it has any
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveCertificate {
    /// The domain, or a wildcard
    pub domain: String,
}

impl Operation for RemoveCertificate {
    const METADATA: OperationMetadata =
        OperationMetadata::new("certificate.remove", AdminRole::Administer, OperationEffect::Destroys)
            .long_running()
            .global();
    type Output = CertificateChangeReport;

    fn target(&self) -> OperationTarget {
        certificate_target(&self.domain)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<CertificateChangeReport> {
        Ok(CertificateChangeReport { warnings: context.keystore.remove(&self.domain).await? })
    }

    fn format_output(&self, report: &CertificateChangeReport) -> Vec<String> {
        report.format_output("the certificate is removed")
    }
}

/// The target of a change to a certificate. It needs rights for the whole server, and is in the host's audit log.
fn certificate_target(domain: &str) -> OperationTarget {
    OperationTarget::server()
        .with_audited_domain(AuditedDomain::HostOf(domain.to_owned()))
        .detail(domain.to_owned())
}
