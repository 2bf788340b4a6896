//! A component responds to requests in place of the server (XEP-0355). Another component sends them.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use rustix::process::Signal;
use sha1::{Digest, Sha1};

use stentor_testkit::program::{ServerProcess, initialised, stentor};

/// The connection of a component, and the text that was received but not read yet.
pub(crate) struct RawComponent(TcpStream, String);

impl RawComponent {
    pub(crate) fn connect(address: &str, domain: &str) -> Self {
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("set");
        let mut component = Self(stream, String::new());
        component.send(&format!(
            "<stream:stream to='{domain}' xmlns='jabber:component:accept' \
             xmlns:stream='http://etherx.jabber.org/streams'>"
        ));
        component.read_to(" id='");
        let id = component.read_to("'");
        let secret = format!("{}secret", id.trim_end_matches('\''));
        let hash: Vec<_> = Sha1::digest(secret).iter().map(|byte| format!("{byte:02x}")).collect();
        component.send(&format!("<handshake>{}</handshake>", hash.concat()));
        // XEP-0114 3: this is the first element. Some libraries do not expect anything else.
        assert!(!component.read_to("<handshake").contains("<message"));
        component.read_to(">");
        component
    }

    fn send(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).expect("sent");
    }

    /// The text up to `end`, which is included.
    fn read_to(&mut self, end: &str) -> String {
        let mut piece = [0; 1_024];
        loop {
            if let Some(at) = self.1.find(end) {
                let rest = self.1.split_off(at + end.len());
                return std::mem::replace(&mut self.1, rest);
            }
            let read = self.0.read(&mut piece).expect("more text");
            assert!(read > 0, "the stream ended after {}", self.1);
            let piece = piece.get(..read).expect("no more than there is room for");
            self.1.push_str(std::str::from_utf8(piece).expect("ASCII"));
        }
    }
}

#[test]
fn component_responds_in_place_of_the_server() {
    let folder = initialised();
    let secret = folder.path().join("component.secret");
    fs::write(&secret, "secret\n").expect("written");
    let mut command = stentor(folder.path(), &["serve"]);
    command.env("STENTOR__COMPONENTS__LISTEN", r#"["127.0.0.1:0"]"#);
    let secrets = format!("{{ 'echo.example.org' = {secret:?}, 'bot.example.org' = {secret:?} }}");
    command.env("STENTOR__COMPONENTS__SECRETS", secrets);
    command.env("STENTOR__COMPONENTS__DELEGATED", "{ 'echo.example.org' = ['urn:example:echo'] }");
    let names: Vec<_> = (0..16).map(|number| format!("'echo{number}.example.org'")).collect();
    command.env("STENTOR__COMPONENTS__NAMES", format!("{{ 'echo.example.org' = [{}] }}", names.join(", ")));
    let mut server = ServerProcess::spawn(&mut command);
    let listening = server.wait_for("listening");
    let address = listening["address"].as_str().expect("an address");

    let mut bot = RawComponent::connect(address, "bot.example.org");
    let request = |id: u8| {
        format!(
            "<iq type='get' id='{id}' to='example.org' from='bot.example.org'><q xmlns='urn:example:echo'/></iq>"
        )
    };
    bot.send(&request(1));
    assert!(bot.read_to("</iq>").contains("<service-unavailable"), "the other one is not connected");

    let mut echo = RawComponent::connect(address, "echo.example.org");
    assert!(echo.read_to("</message>").contains("<delegated namespace='urn:example:echo'/>"));
    bot.send(&request(2));
    echo.read_to(" id='");
    let id = echo.read_to("'");
    assert!(echo.read_to("</delegation></iq>").contains("from='bot.example.org'"));
    let reply = "<iq xmlns='jabber:client' type='result' id='2' to='bot.example.org' from='example.org'>\
                 <q xmlns='urn:example:echo'>hello</q></iq>";
    echo.send(&format!(
        "<iq type='result' id='{id} to='example.org' from='echo.example.org'>\
         <delegation xmlns='urn:xmpp:delegation:2'><forwarded xmlns='urn:xmpp:forward:0'>{reply}</forwarded>\
         </delegation></iq>"
    ));
    let got = bot.read_to("</iq>");
    assert!(got.contains("id='2'") && got.contains("<q xmlns='urn:example:echo'>hello</q>"), "{got}");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn second_connection_takes_over_from_the_first() {
    let folder = initialised();
    let secret = folder.path().join("component.secret");
    fs::write(&secret, "secret\n").expect("written");
    let mut command = stentor(folder.path(), &["serve"]);
    command.env("STENTOR__COMPONENTS__LISTEN", r#"["127.0.0.1:0"]"#);
    let secrets = format!("{{ 'pool.example.org' = {secret:?}, 'bot.example.org' = {secret:?} }}");
    command.env("STENTOR__COMPONENTS__SECRETS", secrets);
    command.env("STENTOR__COMPONENTS__CONNECTIONS_MAX", "{ 'pool.example.org' = 2 }");
    let mut server = ServerProcess::spawn(&mut command);
    let listening = server.wait_for("listening");
    let address = listening["address"].as_str().expect("an address");

    let mut bot = RawComponent::connect(address, "bot.example.org");
    let listed = stentor(folder.path(), &["component", "list"]).output().expect("it runs").stdout;
    let listed = String::from_utf8(listed).expect("UTF-8").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(listed.ends_with("bot.example.org connected 0 pool.example.org away 0"), "{listed}");
    let mut first = RawComponent::connect(address, "pool.example.org");
    bot.send("<presence id='here' from='ann@bot.example.org/x' to='pool.example.org'/>");
    first.read_to("id='here'");
    let mut second = RawComponent::connect(address, "pool.example.org");
    bot.send(
        "<message id='still' from='ann@bot.example.org/x' to='pool.example.org'><body>Hi</body></message>",
    );
    first.read_to("id='still'");
    drop(first);
    second.read_to("id='here'");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn log_tells_a_silent_connection_from_a_wrong_name() {
    let folder = initialised();
    let secret = folder.path().join("component.secret");
    fs::write(&secret, "secret\n").expect("written");
    let mut command = stentor(folder.path(), &["serve"]);
    command.env("STENTOR__COMPONENTS__LISTEN", r#"["127.0.0.1:0"]"#);
    command.env("STENTOR__COMPONENTS__SECRETS", format!("{{ 'bot.example.org' = {secret:?} }}"));
    let mut server = ServerProcess::spawn(&mut command);
    let listening = server.wait_for("listening");
    let address = listening["address"].as_str().expect("an address");

    let header = "<stream:stream to='other.example.org' xmlns='jabber:component:accept' \
                  xmlns:stream='http://etherx.jabber.org/streams'>";
    for input in ["", "GET / HTTP/1.1\r\n\r\n<>", header] {
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.write_all(input.as_bytes()).expect("sent");
        stream.shutdown(Shutdown::Write).expect("shut down");
        stream.read_to_end(&mut Vec::new()).expect("the server closes the connection");
    }
    server.signal(Signal::TERM);
    server.wait_for("stopped");
    let log = server.log().concat();
    assert_eq!(log.matches("its name or secret does not match").count(), 1, "{log}");
    assert_eq!(log.matches("is not that of a component").count(), 1, "{log}");
}
