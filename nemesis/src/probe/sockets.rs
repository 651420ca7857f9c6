//! UDP sockets with which probes observe the effect of network faults.

use std::net::UdpSocket;

use super::{N1, ProbeBudget, ProbeError};
use crate::{
    network::{CLIENT_ADDRESS, Network, address},
    node::{Edge, Endpoint},
};

/// A pair of UDP sockets for sending datagrams from the clients' namespace to n1.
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
            ProbeError::Failed(format!("cannot open the probe sockets: {error}"))
        })
    }

    pub(crate) fn edge(&self) -> Edge {
        Edge::new(Endpoint::Clients, N1)
    }

    pub(crate) fn send(&self, payload: &[u8]) -> Result<(), ProbeError> {
        let sent = self.clients.send(payload);
        sent.map(drop)
            .map_err(|error| ProbeError::Failed(format!("cannot send a datagram: {error}")))
    }

    /// Waits for the next datagram at n1 and returns its payload.
    pub(crate) fn receive(&self) -> Result<Vec<u8>, ProbeError> {
        let mut buffer = [0; 1500];
        let length = self.n1.recv(&mut buffer);
        let length = length.map_err(|error| {
            self.budget
                .socket_error("a datagram did not arrive", &error)
        })?;
        Ok(buffer[..length].to_vec())
    }

    /// Sends `payload` once, and checks that the next `times` datagrams to arrive are copies of it.
    pub(crate) fn expect(&self, payload: &[u8], times: usize) -> Result<(), ProbeError> {
        self.send(payload)?;
        for _ in 0..times {
            if self.receive()? != payload {
                let why = "the datagram received differs from the one sent".to_owned();
                return Err(ProbeError::Failed(why));
            }
        }
        Ok(())
    }
}
