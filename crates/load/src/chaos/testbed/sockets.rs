//! Free addresses on loopback, and the process to which a connection belongs.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::PathBuf;

/// Hands out free ports of one loopback address, which the run has chosen at random. Connections come from 127.0.0.1,
/// so none takes the port of a server that is down.
pub(super) struct PortAllocator {
    address: Ipv4Addr,
    /// Keeps the system from choosing a port twice.
    held: Vec<(TcpListener, UdpSocket)>,
}

impl PortAllocator {
    pub(super) fn new(random: u64) -> Self {
        let [a, b, c, ..] = random.to_le_bytes();
        Self { address: Ipv4Addr::new(127, 100 + a % 100, b, 1 + c % 250), held: Vec::new() }
    }

    /// An address that is free for TCP and UDP, once this value is dropped.
    pub(super) fn allocate(&mut self) -> io::Result<SocketAddr> {
        for _ in 0..100 {
            let listener = TcpListener::bind((self.address, 0))?;
            let address = listener.local_addr()?;
            if let Ok(socket) = UdpSocket::bind(address) {
                self.held.push((listener, socket));
                return Ok(address);
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }
}

/// Returns the index of the pid file whose process has opened this connection. All members connect from 127.0.0.1, so
/// only the kernel's tables distinguish them.
pub(super) fn owner((from, to): (SocketAddr, SocketAddr), pid_files: &[PathBuf]) -> Option<usize> {
    let ends = format!("{} {}", proc_net_address(from)?, proc_net_address(to)?);
    // A table that changes while it is read may lack a line.
    let inode = (0..3).find_map(|_| {
        let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
        Some(table.lines().find(|line| line.contains(&ends))?.split_whitespace().nth(9)?.to_owned())
    })?;
    let socket = PathBuf::from(format!("socket:[{inode}]"));
    pid_files.iter().position(|file| {
        let pid = std::fs::read_to_string(file).unwrap_or_default();
        let mut files = std::fs::read_dir(format!("/proc/{}/fd", pid.trim())).into_iter().flatten().flatten();
        files.any(|file| std::fs::read_link(file.path()).is_ok_and(|target| target == socket))
    })
}

/// An address as `/proc/net/tcp` writes it.
fn proc_net_address(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else { return None };
    Some(format!("{:08X}:{:04X}", u32::from_ne_bytes(address.ip().octets()), address.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_is_traced_to_its_process() {
        let address = PortAllocator::new(std::process::id().into()).allocate().unwrap();
        let _listener = TcpListener::bind(address).unwrap();
        let connection = std::net::TcpStream::connect(address).unwrap();
        let file = std::env::temp_dir().join(format!("stentor-load-{}.pid", std::process::id()));
        std::fs::write(&file, std::process::id().to_string()).unwrap();
        let found =
            owner((connection.local_addr().unwrap(), address), &[file.with_extension("none"), file.clone()]);
        std::fs::remove_file(file).unwrap();
        assert_eq!(found, Some(1));
    }
}
