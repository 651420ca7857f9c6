//! Binds the node's peer, client and admin sockets.

use std::io;

use tokio::net::TcpListener;

use super::NodeError;
use crate::args::Settings;
use crate::server::Socket;

/// The node's listening sockets.
pub(super) struct Sockets {
    pub(super) peers: TcpListener,
    pub(super) clients: Socket,
    pub(super) admin: Option<Socket>,
}

impl Sockets {
    pub(super) async fn bind(settings: &Settings) -> Result<Self, NodeError> {
        let membership = &settings.membership;
        let peers = &membership.addresses[&membership.id];
        let peers = TcpListener::bind(peers)
            .await
            .map_err(listen_error("peers", peers))?;
        let clients = &settings.args.listen_client;
        let clients = Socket::bind(clients)
            .await
            .map_err(listen_error("clients", clients))?;
        let admin = match &settings.args.listen_admin {
            Some(admin) => {
                let socket = Socket::bind(admin).await;
                Some(socket.map_err(listen_error("admin requests", admin))?)
            }
            None => None,
        };
        Ok(Self {
            peers,
            clients,
            admin,
        })
    }
}

/// Returns a function that wraps an error from binding `address`.
fn listen_error(purpose: &'static str, address: &str) -> impl FnOnce(io::Error) -> NodeError {
    let address = address.to_owned();
    move |source| NodeError::Listen {
        purpose,
        address,
        source,
    }
}
