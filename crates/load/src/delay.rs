//! A TCP proxy that makes a server seem far away, for `scripts/scale`. Like a long wire, it delays all bytes by the
//! same time, however many are in flight.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

const READ_BYTES: usize = 64 << 10;
/// The maximum number of reads that are in flight in one direction of a connection.
const READS_MAX: usize = 1_024;

/// The command line options of this command.
#[derive(Debug, clap::Args)]
pub(crate) struct DelayProxyArgs {
    /// The server. The proxy prints its own address, which is on loopback
    to: SocketAddr,
    /// The time that is added to a round trip
    milliseconds: u32,
}

impl DelayProxyArgs {
    pub(crate) fn run(&self) -> Result<bool, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.and_then(|runtime| runtime.block_on(self.serve())).map_err(|error| error.to_string())
    }

    async fn serve(&self) -> io::Result<bool> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        println!("{}", listener.local_addr()?);
        let delay = Duration::from_millis(self.milliseconds.into());
        loop {
            tokio::spawn(relay(listener.accept().await?.0, self.to, delay));
        }
    }
}

/// Relays one connection. Only the responses are delayed, because a timer is up to a millisecond late, and two would
/// add up.
async fn relay(mut client: TcpStream, to: SocketAddr, delay: Duration) -> io::Result<()> {
    let mut server = TcpStream::connect(to).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    let requests = async {
        tokio::io::copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await
    };
    tokio::try_join!(requests, copy_delayed(from_server, to_client, delay)).map(drop)
}

async fn copy_delayed(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Duration) -> io::Result<()> {
    let (sender, mut in_flight) = mpsc::channel(READS_MAX);
    let reading = async move {
        let mut buffer = Vec::with_capacity(READ_BYTES);
        while from.read_buf(&mut buffer).await? > 0 {
            sender.send((Instant::now() + delay, buffer.clone())).await.map_err(io::Error::other)?;
            buffer.clear();
        }
        Ok(())
    };
    let writing = async {
        while let Some((due, bytes)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(reading, writing).map(drop)
}
