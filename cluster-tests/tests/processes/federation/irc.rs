//! Debian's biboumi as a component. A user of this server talks with a person on IRC.

use super::bench::{BRIDGE, Bench, COMPONENTS, OURS, Proof, started};
use super::{Result, until};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Stdio;
use stentor_testkit::process::{Process, bound_to_us};
use stentor_testkit::tools::require;

const IRC: &str = "127.0.0.20";

#[test]
#[ignore = "needs biboumi, ngIRCd, namespaces"]
fn users_chat_on_irc_through_a_bridge() -> Result {
    require("biboumi")?;
    super::inside("irc::users_chat_on_irc_through_a_bridge", "ngircd", story)
}

/// A person with a plain IRC client.
struct Carol {
    lines: BufReader<TcpStream>,
}

impl Carol {
    fn join(channel: &str) -> Result<Self> {
        let socket = TcpStream::connect((IRC, 6667)).map_err(|e| e.to_string())?;
        socket.set_read_timeout(Some(super::DEADLINE)).map_err(|e| e.to_string())?;
        let mut carol = Self { lines: BufReader::new(socket) };
        carol.send(&format!("NICK carol\r\nUSER carol 0 * :carol\r\nJOIN {channel}\r\n"))?;
        carol.until(" 366 ")?;
        Ok(carol)
    }

    fn send(&mut self, line: &str) -> Result {
        self.lines.get_mut().write_all(line.as_bytes()).map_err(|e| e.to_string())
    }

    /// Reads lines until one contains this text.
    fn until(&mut self, wanted: &str) -> Result {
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

fn irc(bench: &Bench) -> Result<Process> {
    let file = bench.folder.path().join("ngircd.conf");
    let text = format!(
        "[Global]\nName = irc.test\nInfo = test\nListen = {IRC}\nPorts = 6667\n\
         [Limits]\nMaxConnectionsIP = 0\n[Options]\nDNS = no\nIdent = no\nPAM = no\n"
    );
    fs::write(&file, text).map_err(|e| e.to_string())?;
    let mut command = bound_to_us("/usr/sbin/ngircd");
    started(command.arg("-n").arg("-f").arg(file).stdout(Stdio::null()), IRC, &[6667])
}

fn bridge(bench: &Bench) -> Result<Process> {
    let folder = bench.folder.path();
    let file = folder.join("biboumi.cfg");
    let text = format!(
        "hostname={BRIDGE}\npassword=secret\nxmpp_server_ip={}\nport={COMPONENTS}\ndb_name={}\nlog_file={}\nlog_level=1\n",
        OURS.1,
        folder.join("biboumi.sqlite").display(),
        folder.join("biboumi.log").display(),
    );
    fs::write(&file, text).map_err(|e| e.to_string())?;
    Process::spawn(bound_to_us("biboumi").arg(file).stdout(Stdio::null())).map_err(|e| e.to_string())
}

fn story(bench: &Bench) -> Result {
    let _irc = irc(bench)?;
    let _stentor = bench.stentor(Proof::Certificate)?;
    bench.command(&["user", "add", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut juliet = bench.log_in(OURS, "juliet")?;
    juliet.try_send("<presence/>")?;
    let mut carol = Carol::join("#test")?;
    let _bridge = bridge(bench)?;
    let channel = format!("#test%{IRC}@{BRIDGE}");
    // The answer comes only after the bridge has connected.
    juliet.try_send(&format!(
        "<presence to='{channel}/juliet'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))?;
    until(&mut juliet, &format!("<presence from='{channel}/carol'/>"))?;
    until(&mut juliet, &format!("<presence from='{channel}/juliet'/>"))?;
    juliet.try_send(&format!(
        "<message to='{channel}' type='groupchat' id='1'><body>from XMPP</body></message>"
    ))?;
    carol.until("PRIVMSG #test :from XMPP")?;
    carol.send("PRIVMSG #test :from IRC\r\n")?;
    until(
        &mut juliet,
        &format!("<message from='{channel}/carol' type='groupchat'><body>from IRC</body></message>"),
    )
}
