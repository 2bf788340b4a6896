//! TLS to the database: the certificate is verified, or there is no connection.

use crate::engines::{append, set};
use crate::members::romeo;
use crate::postgres::PostgresTestServer;
use rcgen::{BasicConstraints, CertificateParams, CertifiedKey, IsCa, KeyPair, generate_simple_self_signed};
use std::time::Duration;
use stentor_engine::WriteBatch;
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use tokio_postgres::NoTls;

/// Installs a certificate through SQL, because the test's user cannot write the server's files.
async fn certify(url: &str, pair: &CertifiedKey<KeyPair>) {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.unwrap();
    tokio::spawn(connection);
    for (file, pem) in [("server.crt", pair.cert.pem()), ("server.key", pair.signing_key.serialize_pem())] {
        let lines = format!("SELECT unnest(string_to_array($pem${}$pem$, E'\\n'))", pem.trim());
        let copy = format!("COPY ({lines}) TO PROGRAM 'umask 077; cat >{file}'");
        client.batch_execute(&copy).await.unwrap();
    }
    client.batch_execute("ALTER SYSTEM SET ssl = on").await.unwrap();
}

/// The number of this program's connections, and how many of them use TLS.
async fn connections(url: &str) -> (i64, i64) {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.unwrap();
    tokio::spawn(connection);
    let sql = "SELECT count(*), count(*) FILTER (WHERE ssl) \
               FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE application_name = 'stentor'";
    let row = client.query_one(sql, &[]).await.unwrap();
    (row.get(0), row.get(1))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn database_with_untrusted_certificate_is_refused() {
    let server = PostgresTestServer::start();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // As `openssl req -x509` makes it.
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let signing_key = KeyPair::generate().unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let pair = CertifiedKey { cert: params.self_signed(&signing_key).unwrap(), signing_key };
    let other = generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let misnamed = generate_simple_self_signed(["db.example.org".to_owned()]).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, pem: String| {
        let path = directory.path().join(name);
        std::fs::write(&path, pem).unwrap();
        path
    };
    let ca_path = file("authority.pem", pair.cert.pem());
    let config = |ca_file, is_tls| PostgresConfig {
        is_tls: Some(is_tls),
        ca_file: Some(ca_file),
        retry_timeout: Duration::from_millis(100),
        ..PostgresConfig::new(&server.url)
    };
    let open =
        |config: &PostgresConfig| PostgresStore::open(config).map(|_| ()).map_err(|error| error.to_string());
    let refused = open(&config(ca_path.clone(), true)).unwrap_err();
    assert!(refused.contains("TLS"), "a server without TLS: {refused}");

    runtime.block_on(certify(&server.url, &pair));
    server.restart();
    let postgres = PostgresStore::open(&config(ca_path.clone(), true)).unwrap();
    let mut lane = postgres.open_standalone().unwrap();
    let sets = vec![set(&romeo(), vec![append(1, "x")])];
    assert_eq!(lane.commit(&WriteBatch { number: 1, sets }), []);
    assert_eq!(runtime.block_on(connections(&server.url)), (2, 2), "all of them by TLS");
    drop((lane, postgres));

    let refused = open(&config(file("other.pem", other.cert.pem()), true)).unwrap_err();
    assert!(refused.contains("certificate"), "another authority: {refused}");
    runtime.block_on(certify(&server.url, &misnamed));
    server.restart();
    let refused = open(&config(file("misnamed.pem", misnamed.cert.pem()), true)).unwrap_err();
    assert!(refused.contains("certificate"), "another name: {refused}");
    let any_name =
        |file| PostgresConfig { url: format!("{}?sslmode=verify-ca", server.url), ..config(file, true) };
    assert_eq!(open(&any_name(directory.path().join("misnamed.pem"))), Ok(()));
    assert!(open(&any_name(ca_path.clone())).is_err_and(|refused| refused.contains("certificate")));
    assert_eq!(open(&config(ca_path, false)), Ok(()), "where TLS is off, nobody asks");
}
