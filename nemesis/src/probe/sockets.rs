//! The sockets with which probes observe the effect of network faults. A probe tests whether a
//! fault works on this machine, in a temporary network whose only node is n1.

use std::net::{SocketAddr, TcpListener, UdpSocket};

use super::{N1, ProbeBudget, ProbeError, probe_failure};
use crate::{
    network::Network,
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
            let [client_address, n1_address] = [Endpoint::Clients, N1.into()]
                .map(|end| network.addresses_of(end, Endpoint::Clients)[0]);
            let clients = UdpSocket::bind((client_address, 0))?;
            let n1 = network
                .namespace(N1)
                .run(move || UdpSocket::bind((n1_address, 0)))??;
            n1.set_read_timeout(Some(budget.wait))?;
            clients.connect((n1_address, n1.local_addr()?.port()))?;
            Ok(Self {
                clients,
                n1,
                network,
                budget,
            })
        };
        open().map_err(ProbeError::of::<std::io::Error>(
            "cannot open the probe sockets",
        ))
    }

    pub(crate) fn edge(&self) -> Edge {
        Edge::new(Endpoint::Clients, N1)
    }

    pub(crate) fn send(&self, payload: &[u8]) -> Result<(), ProbeError> {
        let sent = self.clients.send(payload).map(drop);
        sent.map_err(ProbeError::of("cannot send a datagram"))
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
                return probe_failure("the datagram received differs from the one sent");
            }
        }
        Ok(())
    }
}

/// Opens a TCP listener on n1 and returns it with its address.
pub(crate) fn listen(network: &dyn Network) -> Result<(TcpListener, SocketAddr), ProbeError> {
    let address = network.address(N1);
    let bind = move || {
        let listener = TcpListener::bind((address, 0))?;
        let at = (address, listener.local_addr()?.port()).into();
        Ok((listener, at))
    };
    let bound = network.namespace(N1).run(bind).flatten();
    bound.map_err(ProbeError::of::<std::io::Error>("failed to listen on n1"))
}
