//! Connections that could be used for more than one request.

use std::io::{Read, Write};

use stentor_http::ConnectionPurpose;

use super::TestWebServer;

#[test]
fn streams_begin_on_a_new_connection() {
    let web = TestWebServer::start();
    let check = |request: &str, expected: &str| {
        let mut client = web.connect_for(ConnectionPurpose::Pages);
        client.write_all(request.replace('\n', "\r\n").as_bytes()).expect("sent");
        let mut response = String::new();
        client.read_to_string(&mut response).expect("an answer");
        assert!(
            response.contains(expected) && response.contains("connection: close"),
            "{request}: {response}"
        );
    };
    check("GET /.well-known/host-meta HTTP/1.1\nHost: a\n\n", "200 OK");
    check("POST /bosh HTTP/1.1\nHost: a\nContent-Length: 1\n\na", "200 OK");
    let upgrade = "Connection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Key: a";
    check(&format!("GET /ws HTTP/1.1\nHost: a\n{upgrade}\n\n"), "location: ws\r\n");
}
