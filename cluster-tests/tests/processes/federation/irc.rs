//! Debian's biboumi as a component. A user of this server talks with a person on IRC.

use super::testbed::{BRIDGE, COMPONENT_PORT, DomainProof, FederationTestbed, OURS, start_listening};
use super::{Result, read_until};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Stdio;
use stentor_testkit::process::{ChildProcess, child_command};
use stentor_testkit::tools::require;

const IRC: &str = "127.0.0.20";

#[test]
#[ignore = "needs biboumi, ngIRCd, namespaces"]
fn users_chat_on_irc_through_a_bridge() -> Result {
    require("biboumi")?;
    super::run_isolated("irc::users_chat_on_irc_through_a_bridge", "ngircd", scenario)
}

/// A person with a plain IRC client.
struct IrcClient {
    lines: BufReader<TcpStream>,
}

impl IrcClient {
    fn join(channel: &str) -> Result<Self> {
        let socket = TcpStream::connect((IRC, 6667)).map_err(|e| e.to_string())?;
        socket.set_read_timeout(Some(super::TIMEOUT)).map_err(|e| e.to_string())?;
        let mut carol = Self { lines: BufReader::new(socket) };
        carol.send(&format!("NICK carol\r\nUSER carol 0 * :carol\r\nJOIN {channel}\r\n"))?;
        carol.read_until(" 366 ")?;
        Ok(carol)
    }

    fn send(&mut self, line: &str) -> Result {
        self.lines.get_mut().write_all(line.as_bytes()).map_err(|e| e.to_string())
    }

    /// Reads lines until one contains this text.
    fn read_until(&mut self, wanted: &str) -> Result {
        loop {
            let mut line = String::new();
            if self.lines.read_line(&mut line).map_err(|e| format!("no {wanted}: {e}"))? == 0 {
                return Err(format!("no {wanted}: the connection was closed"));
            }
            if line.starts_with("PING") {
                self.send(&line.replacen("PING", "PONG", 1))?;
            }
            if line.contains(wanted) {
                return Ok(());
            }
        }
    }
}

fn irc(testbed: &FederationTestbed) -> Result<ChildProcess> {
    let file = testbed.folder.path().join("ngircd.conf");
    let text = format!(
        "[Global]\nName = irc.test\nInfo = test\nListen = {IRC}\nPorts = 6667\n\
         [Limits]\nMaxConnectionsIP = 0\n[Options]\nDNS = no\nIdent = no\nPAM = no\n"
    );
    fs::write(&file, text).map_err(|e| e.to_string())?;
    let mut command = child_command("/usr/sbin/ngircd");
    start_listening(command.arg("-n").arg("-f").arg(file).stdout(Stdio::null()), IRC, &[6667])
}

fn bridge(testbed: &FederationTestbed) -> Result<ChildProcess> {
    let folder = testbed.folder.path();
    let file = folder.join("biboumi.cfg");
    let text = format!(
        "hostname={BRIDGE}\npassword=secret\nxmpp_server_ip={}\nport={COMPONENT_PORT}\ndb_name={}\nlog_file={}\nlog_level=1\n",
        OURS.1,
        folder.join("biboumi.sqlite").display(),
        folder.join("biboumi.log").display(),
    );
    fs::write(&file, text).map_err(|e| e.to_string())?;
    ChildProcess::spawn(child_command("biboumi").arg(file).stdout(Stdio::null())).map_err(|e| e.to_string())
}

fn scenario(testbed: &FederationTestbed) -> Result {
    let _irc = irc(testbed)?;
    let _stentor = testbed.stentor(DomainProof::Certificate)?;
    testbed.command(&["user", "create", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    juliet.try_send("<presence/>")?;
    let mut irc_client = IrcClient::join("#test")?;
    let _bridge = bridge(testbed)?;
    let channel = format!("#test%{IRC}@{BRIDGE}");
    // The response arrives only after the bridge has connected.
    juliet.try_send(&format!(
        "<presence to='{channel}/juliet'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))?;
    read_until(&mut juliet, &format!("<presence from='{channel}/carol'/>"))?;
    read_until(&mut juliet, &format!("<presence from='{channel}/juliet'/>"))?;
    juliet.try_send(&format!(
        "<message to='{channel}' type='groupchat' id='1'><body>from XMPP</body></message>"
    ))?;
    irc_client.read_until("PRIVMSG #test :from XMPP")?;
    irc_client.send("PRIVMSG #test :from IRC\r\n")?;
    read_until(
        &mut juliet,
        &format!("<message from='{channel}/carol' type='groupchat'><body>from IRC</body></message>"),
    )
}
