//! The certificate authority of a cluster, and the certificates that it issues to members.

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use stentor_runtime::cluster::ClusterCertificates;

pub(crate) struct ClusterTestCa {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
}

impl ClusterTestCa {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("signed").der().clone();
        Self { issuer: Issuer::new(params, key), certificate }
    }

    /// Issues a certificate for the member with this name.
    pub(crate) fn issue(&self, member: &str) -> ClusterCertificates {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(vec![format!("{member}.stentor-cluster")]).expect("a name");
        let chain = vec![params.signed_by(&key, &self.issuer).expect("signed").der().clone()];
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        ClusterCertificates { ca: vec![self.certificate.clone()], chain, key }
    }
}
