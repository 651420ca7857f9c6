//! The HTTP server's listener, which is a TCP or Unix socket.

#![allow(
    clippy::disallowed_types,
    reason = "this module owns the server's sockets"
)]

use std::io;
use std::path::Path;

use axum::Router;
use axum::serve::ListenerExt;
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::sync::watch;

/// The prefix that marks an address as the path of a Unix socket.
const UNIX: &str = "unix:";

/// A listening socket.
#[derive(Debug)]
pub(crate) enum Socket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl Socket {
    /// Binds `address`, which is `HOST:PORT` or `unix:PATH`.
    pub(crate) async fn bind(address: &str) -> io::Result<Self> {
        match address.strip_prefix(UNIX) {
            Some(path) => bind_path(Path::new(path)).await.map(Self::Unix),
            None => TcpListener::bind(address).await.map(Self::Tcp),
        }
    }

    /// Serves `router` until `stop` becomes true.
    pub(super) async fn serve(
        self,
        router: Router,
        mut stop: watch::Receiver<bool>,
    ) -> io::Result<()> {
        let stopped = async move {
            let _ = stop.wait_for(|&stop| stop).await;
        };
        match self {
            Self::Tcp(listener) => {
                let listener = listener.tap_io(|stream| {
                    let _ = stream.set_nodelay(true);
                });
                axum::serve(listener, router)
                    .with_graceful_shutdown(stopped)
                    .await
            }
            Self::Unix(listener) => {
                axum::serve(listener, router)
                    .with_graceful_shutdown(stopped)
                    .await
            }
        }
    }
}

/// Binds a Unix socket. Replaces a stale socket file left by a killed process, but fails if another
/// process is listening on it.
async fn bind_path(path: &Path) -> io::Result<UnixListener> {
    match UnixListener::bind(path) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            match UnixStream::connect(path).await {
                Err(refused) if refused.kind() == io::ErrorKind::ConnectionRefused => {
                    std::fs::remove_file(path)?;
                    UnixListener::bind(path)
                }
                _ => Err(error),
            }
        }
        bound => bound,
    }
}
