//! What datagrams are sent with, to see what becomes of them.

use std::net::UdpSocket;

use super::{N1, ProbeBudget, ProbeError};
use crate::{
    network::{CLIENT_ADDRESS, Network, address},
    node::{Edge, Endpoint},
};

/// What datagrams are sent with: a socket at the clients' end, and one at n1's.
pub(crate) struct ProbeSockets<'a> {
    clients: UdpSocket,
    n1: UdpSocket,
    pub(crate) network: &'a dyn Network,
    pub(crate) budget: &'a ProbeBudget,
}

impl<'a> ProbeSockets<'a> {
    pub(crate) fn open(
        network: &'a dyn Network,
        budget: &'a ProbeBudget,
    ) -> Result<Self, ProbeError> {
        let open = || {
            let clients = UdpSocket::bind((CLIENT_ADDRESS, 0))?;
            let bind = || UdpSocket::bind((address(N1), 0));
            let n1 = network.namespace(N1).run(bind)??;
            n1.set_read_timeout(Some(budget.wait))?;
            clients.connect(n1.local_addr()?)?;
            Ok(Self {
                clients,
                n1,
                network,
                budget,
            })
        };
        open().map_err(|error: std::io::Error| {
            ProbeError::Failed(format!("no probe sockets: {error}"))
        })
    }

    pub(crate) fn edge(&self) -> Edge {
        Edge::new(Endpoint::Clients, N1)
    }

    pub(crate) fn send(&self, text: &[u8]) -> Result<(), ProbeError> {
        let sent = self.clients.send(text);
        sent.map(drop)
            .map_err(|error| ProbeError::Failed(format!("a datagram could not be sent: {error}")))
    }

    /// The next datagram that arrives.
    pub(crate) fn receive(&self) -> Result<Vec<u8>, ProbeError> {
        let mut buffer = [0; 1500];
        let length = self.n1.recv(&mut buffer);
        let length =
            length.map_err(|error| self.budget.over("a datagram did not arrive", &error))?;
        Ok(buffer[..length].to_vec())
    }

    /// Sends one datagram; sees it, and nothing else, arrive so many times.
    pub(crate) fn expect(&self, text: &[u8], times: usize) -> Result<(), ProbeError> {
        self.send(text)?;
        for _ in 0..times {
            if self.receive()? != text {
                let why = "another datagram arrived than was sent".to_owned();
                return Err(ProbeError::Failed(why));
            }
        }
        Ok(())
    }
}
