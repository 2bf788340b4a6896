//! Requests to the public HTTP port of a checked server.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::CheckedServer;
use crate::client::{TIMEOUT, TestClient};

/// A server behind a proxy on this machine. Its public port does not use TLS.
pub fn start() -> CheckedServer {
    CheckedServer::start(&[
        ("STENTOR__WEB__LISTEN", "[\"127.0.0.1:0\"]"),
        ("STENTOR__WEB__PROXIES", "[\"127.0.0.1\"]"),
    ])
}

/// Sends a request on a new connection, and returns the whole response.
pub fn exchange(server: &CheckedServer, request: &[u8]) -> String {
    let mut socket = TcpStream::connect(server.web.expect("a public port")).expect("it listens");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    // The server may respond and close before it has read everything.
    let _ = socket.write_all(request);
    let mut response = Vec::new();
    let _ = socket.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

/// The status code of a response.
pub fn status(response: &str) -> &str {
    response.split(' ').nth(1).unwrap_or_default()
}

/// A request that closes its connection.
pub fn request(method: &str, path: &str, headers: &str, body: &str) -> Vec<u8> {
    format!("{method} {path} HTTP/1.1\r\nHost: example.org\r\nConnection: close\r\n{headers}\r\n{body}")
        .into_bytes()
}

/// A request that uploads this body.
pub fn put(path: &str, body: &str) -> Vec<u8> {
    request("PUT", path, &format!("Content-Length: {}\r\n", body.len()), body)
}

/// The paths to upload and to download a file of this size.
pub fn slot(client: &mut TestClient, name: &str, bytes: usize) -> (String, String) {
    let domain = client.domain.clone();
    client.send(&format!(
        "<iq type='get' id='slot' to='upload.{domain}'><request xmlns='urn:xmpp:http:upload:0' filename='{name}' \
         size='{bytes}'/></iq>"
    ));
    let response = client.read_until("</iq>");
    let path = |element: &str| {
        let rest =
            response.split(&format!("<{element} url='")).nth(1).unwrap_or_else(|| panic!("{response}"));
        let url = rest.split('\'').next().unwrap();
        format!("/upload/{}", url.split_once("/upload/").expect("a path").1).replace("&amp;", "&")
    };
    (path("put"), path("get"))
}

/// Uploads a small file, and returns the path for its download.
pub fn upload(server: &CheckedServer, client: &mut TestClient) -> String {
    let (upload, download) = slot(client, "a.jpg", 5);
    assert_eq!(status(&exchange(server, &put(&upload, "hello"))), "201");
    download
}

/// True if the file with this path can be downloaded.
pub fn is_served(server: &CheckedServer, download: &str) -> bool {
    status(&exchange(server, &request("GET", download, "", ""))) == "200"
}
