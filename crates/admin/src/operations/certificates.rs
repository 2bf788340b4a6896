//! `stentor certificate`: the certificates in the store. Only a caller with rights for the whole server may change
//! them, since all domains share the limits of the authority.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::certificates::CertificateEntry;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::TextFile;
use crate::{About, Answer, Caller, Context, Effect, Operation, Page, Role, Target};

/// The result of a change.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Changed {
    /// What the operator may not expect.
    pub warnings: Vec<String>,
}

impl Changed {
    fn lines(&self, done: &str) -> Vec<String> {
        self.warnings.iter().map(|text| format!("warning: {text}")).chain([done.to_owned()]).collect()
    }
}

/// Store a certificate and its key for a domain. All members show it from then on
///
/// It replaces the stored one, and comes before the domain's files. The key is encrypted with the secret that
/// tls.secret_file names.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The domain. A wildcard such as '*.example.org' stands for the stored domains that have no certificate of their own
    pub domain: String,
    /// PEM file with the certificate and its intermediate certificates
    pub certificate: TextFile,
    /// PEM file with the private key
    pub key: TextFile,
}

impl Operation for Add {
    const ABOUT: About = About::new("certificate.add", Role::Administer, Effect::Changes).long().large();
    type Output = Changed;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Changed> {
        let (chain, key) = (self.certificate.text.as_bytes(), self.key.text.as_bytes());
        Ok(Changed { warnings: context.keystore.add(&self.domain, chain, key).await? })
    }

    fn lines(&self, changed: &Changed) -> Vec<String> {
        changed.lines("the certificate is stored")
    }

    fn command(mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        self.certificate.read()?;
        self.key.read()?;
        terminal.show(&self).map(drop)
    }
}

/// List the certificates of all domains, and the state of their orders
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The last domain of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for List {
    const ABOUT: About = About::new("certificate.list", Role::Read, Effect::Reads).level(1);
    type Output = Page<CertificateEntry>;

    fn target(&self) -> Target {
        Target::filtered(None)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        match (&caller.domain, self.after) {
            (None, after) => {
                let (entries, has_more) = context.keystore.list(&after.unwrap_or_default()).await?;
                Ok(Page::new(entries, has_more))
            }
            (Some(own), None) => Ok(Page::new(vec![context.keystore.show(own).await?], false)),
            (Some(_), Some(_)) => Ok(Page::new(Vec::new(), false)),
        }
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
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

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_pages(self, |list: &mut Self, last: &CertificateEntry| {
            list.after = Some(last.domain.clone())
        })
    }
}

fn problems(entry: &CertificateEntry) -> impl Iterator<Item = String> {
    let missing =
        entry.missing_names.iter().map(|(name, why)| format!("the certificate lacks {name}: {why}"));
    entry.error.iter().cloned().chain(missing)
}

/// Show the certificate of one domain, and the state of its orders
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Show {
    /// The domain, or a wildcard
    pub domain: String,
}

impl Operation for Show {
    const ABOUT: About = About::new("certificate.show", Role::Read, Effect::Reads).level(1);
    type Output = CertificateEntry;

    fn target(&self) -> Target {
        Target::domain(&self.domain)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<CertificateEntry> {
        context.keystore.show(&self.domain).await
    }

    fn lines(&self, entry: &CertificateEntry) -> Vec<String> {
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
pub struct Renew {
    /// A domain with acme = true
    pub domain: String,
}

impl Operation for Renew {
    const ABOUT: About = About::new("certificate.renew", Role::Administer, Effect::Changes).long();
    type Output = Changed;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Changed> {
        Ok(Changed { warnings: context.keystore.renew(&self.domain).await? })
    }

    fn lines(&self, changed: &Changed) -> Vec<String> {
        changed.lines("the order is planned; `stentor certificate list` shows its result")
    }
}

/// Delete a stored certificate and its key. The domain then shows the certificate in its files, if it has any
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Remove {
    /// The domain, or a wildcard
    pub domain: String,
}

impl Operation for Remove {
    const ABOUT: About = About::new("certificate.remove", Role::Administer, Effect::Destroys).long();
    type Output = Changed;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Changed> {
        Ok(Changed { warnings: context.keystore.remove(&self.domain).await? })
    }

    fn lines(&self, changed: &Changed) -> Vec<String> {
        changed.lines("the certificate is removed")
    }
}
