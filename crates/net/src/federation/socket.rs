//! The bytes of a connection with another server, with or without TLS.

use super::failure::S2sError;
use super::limits::WRITE_TIMEOUT;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::{CertificateDer, ServerName};
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// A connection with another server.
pub(super) enum PeerSocket {
    Clear(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl PeerSocket {
    /// Performs the TLS handshake as the client.
    pub(super) async fn connect(self, config: Arc<ClientConfig>, name: &str) -> Result<Self, S2sError> {
        let name = ServerName::try_from(name.to_owned()).map_err(|error| S2sError::Tls(error.to_string()))?;
        let connected = TlsConnector::from(config).connect(name, self.into_tcp()?).await;
        connected.map(|stream| Self::Tls(Box::new(stream.into()))).map_err(tls)
    }

    /// Performs the TLS handshake as the server.
    pub(super) async fn accept(self, config: Arc<ServerConfig>) -> Result<Self, S2sError> {
        let accepted = TlsAcceptor::from(config).accept(self.into_tcp()?).await;
        accepted.map(|stream| Self::Tls(Box::new(stream.into()))).map_err(tls)
    }

    fn into_tcp(self) -> Result<TcpStream, S2sError> {
        match self {
            Self::Clear(socket) => Ok(socket),
            Self::Tls(_) => Err(S2sError::Tls("TLS is already active".to_owned())),
        }
    }

    /// The peer's address.
    pub(super) fn address(&self) -> Option<IpAddr> {
        let socket = match self {
            Self::Clear(socket) => socket,
            Self::Tls(stream) => stream.get_ref().0,
        };
        socket.peer_addr().ok().map(|address| address.ip().to_canonical())
    }

    /// The peer's certificates, its own first.
    pub(super) fn certificates(&self) -> Option<&[CertificateDer<'static>]> {
        match self {
            Self::Clear(_) => None,
            Self::Tls(stream) => stream.get_ref().1.peer_certificates(),
        }
    }

    /// Reads the available bytes. Returns 0 at the end. No byte is lost if the future is dropped.
    pub(super) async fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Clear(socket) => socket.read(buffer).await,
            Self::Tls(stream) => stream.read(buffer).await,
        }
    }

    /// Reads or writes, whichever is possible first. So two servers that both send do not wait for each other.
    /// Written bytes are removed from `output`. Returns the number of bytes read, which is 0 at the end of the
    /// connection, or `None` if it has written. Dropping the future loses nothing.
    pub(super) async fn read_or_write(
        &mut self,
        output: &mut Vec<u8>,
        buffer: Option<&mut [u8]>,
    ) -> io::Result<Option<usize>> {
        let mut buffer = buffer.map(ReadBuf::new);
        poll_fn(|context| match self {
            Self::Clear(socket) => exchange(Pin::new(socket), context, output, buffer.as_mut()),
            Self::Tls(stream) => exchange(Pin::new(&mut **stream), context, output, buffer.as_mut()),
        })
        .await
    }

    /// Writes everything, and empties `output`.
    pub(super) async fn write(&mut self, output: &mut Vec<u8>) -> io::Result<()> {
        if output.is_empty() {
            return Ok(());
        }
        let written = timeout(WRITE_TIMEOUT, async {
            match self {
                Self::Clear(socket) => socket.write_all(output).await,
                Self::Tls(stream) => {
                    stream.write_all(output).await?;
                    stream.flush().await
                }
            }
        });
        written.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
        output.clear();
        output.shrink_to(0);
        Ok(())
    }

    /// Ends the writing half of the connection.
    pub(super) async fn shut_down(&mut self) {
        let _ = match self {
            Self::Clear(socket) => socket.shutdown().await,
            Self::Tls(stream) => stream.shutdown().await,
        };
    }
}

fn exchange(
    mut stream: Pin<&mut (impl AsyncRead + AsyncWrite)>,
    context: &mut Context<'_>,
    output: &mut Vec<u8>,
    buffer: Option<&mut ReadBuf<'_>>,
) -> Poll<io::Result<Option<usize>>> {
    if output.is_empty() {
        // TLS may still have buffered bytes.
        if let Poll::Ready(Err(error)) = stream.as_mut().poll_flush(context) {
            return Poll::Ready(Err(error));
        }
    } else if let Poll::Ready(written) = stream.as_mut().poll_write(context, output)? {
        if written == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        output.drain(..written);
        return Poll::Ready(Ok(None));
    }
    let Some(buffer) = buffer else { return Poll::Pending };
    ready!(stream.poll_read(context, buffer))?;
    Poll::Ready(Ok(Some(buffer.filled().len())))
}

fn tls(error: io::Error) -> S2sError {
    S2sError::Tls(error.to_string())
}
