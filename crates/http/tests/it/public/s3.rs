//! A temporary private S3 server.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use stentor_http::{S3AccessKey, S3Bucket};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/s3.sh");

/// Ends when the input of its process is closed. Its files are then deleted.
pub(crate) struct TestS3Server {
    process: Child,
    pub(crate) bucket: S3Bucket,
}

impl TestS3Server {
    /// Starts Garage with an empty bucket. Panics if Garage is missing.
    pub(crate) fn start() -> Self {
        Self::start_script(SCRIPT)
    }

    /// Starts the server of a script like [`SCRIPT`].
    pub(crate) fn start_script(script: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder").keep();
        let mut command = Command::new(script);
        command.env("STENTOR_NO_INSTALL", "1");
        command.arg("start").arg(&folder).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().expect("it runs");
        let mut url = String::new();
        let output = process.stdout.take().expect("it is piped");
        BufReader::new(output).read_line(&mut url).expect("UTF-8");
        if url.is_empty() {
            process.wait().expect("it ends");
            let _ = std::fs::remove_dir_all(&folder);
            panic!("{script} starts no server; if that is missing, run ./scripts/install-test-tools");
        }
        let mut parts =
            url.trim_end().trim_start_matches("http://").split([':', '@', '/']).map(str::to_owned);
        let mut part = || parts.next().expect("http://ID:SECRET@HOST:PORT/BUCKET");
        let key = S3AccessKey { id: part(), secret: part().into(), token: None };
        let endpoint = format!("http://{}:{}", part(), part());
        Self {
            process,
            bucket: S3Bucket {
                endpoint,
                name: part(),
                region: "us-east-1".to_owned(),
                key,
                is_virtual_host: false,
                deletes_versions: false,
            },
        }
    }
}

impl Drop for TestS3Server {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        let _ = self.process.wait();
    }
}
