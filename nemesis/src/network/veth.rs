//! Connects every endpoint (each node, and the clients) by a veth pair to a central namespace, the
//! hub.
//!
//! ```text
//!  n1 eth0 ══ v1 ┐
//!  n2 eth0 ══ v2 ┤ hub: a bridge (iptables backend) or one packet socket per veth (switch)
//!  clients ══ v0 ┘
//! ```
//!
//! Offloads are disabled, so each packet is at most one MTU long and has complete checksums.
//! Receivers therefore detect corruption, and a loss affects one packet rather than dozens merged
//! into one.

use std::{
    io,
    os::fd::AsFd,
    time::{Duration, Instant},
};

use super::{
    Namespace, NetworkError, TcpBackoff, address_of,
    endpoint::{QUEUE_PACKETS, failed, prepare, steer_to_one_cpu},
    endpoints,
    netlink::{self, Mac},
};
use crate::{
    node::{Endpoint, Node},
    sync::in_parallel,
    sys,
};

/// The namespaces of one network and their veth pairs. Dropping it deletes the clients' interface;
/// the others disappear with their namespaces.
#[derive(Debug)]
pub(super) struct VethPairs {
    pub(super) hub: Namespace,
    pub(super) clients: Namespace,
    pub(super) nodes: Vec<Namespace>,
    /// Whether every namespace caps TCP's retransmission backoff.
    pub(super) bounds_tcp_backoff: bool,
}

/// The name of every endpoint's interface.
pub(super) const INTERFACE: &str = "eth0";

/// Returns the index of an endpoint: 0 for the clients, and N for node N.
pub(super) fn endpoint_index(of: Endpoint) -> u16 {
    of.node().map_or(0, |node| node.0)
}

/// Returns the interface name of the hub's end of an endpoint's veth pair.
pub(super) fn hub_end(of: Endpoint) -> String {
    format!("v{}", endpoint_index(of))
}

/// Returns the fixed, locally administered hardware address of an endpoint's `eth0`.
pub(super) fn mac(of: Endpoint) -> Mac {
    let [high, low] = endpoint_index(of).to_be_bytes();
    [0x02, 0, 10, 77, high, low]
}

impl VethPairs {
    /// Creates the namespaces and a veth pair for each. If `arp` is false, endpoints send every
    /// frame to the hub without resolving addresses.
    pub(super) fn create(
        nodes: u16,
        mtu: u16,
        arp: bool,
        backoff: TcpBackoff,
    ) -> Result<Self, NetworkError> {
        let here = Endpoint::Clients;
        let failed_to = |of: Endpoint, step| move |source| failed(of, (step, source));

        let mut bounds_tcp_backoff = prepare(here, backoff)?;
        steer_to_one_cpu(endpoint_index(here));
        let clients = Namespace::of_this_thread().map_err(failed_to(here, "open the namespace"))?;

        let prepared = Namespace::create_each(Node::first(nodes), move |node| {
            steer_to_one_cpu(endpoint_index(node.into()));
            prepare(node.into(), backoff)
        })?;
        bounds_tcp_backoff &= prepared.iter().all(|(_, bounds)| *bounds);
        let namespaces: Vec<_> = prepared
            .into_iter()
            .map(|(namespace, _)| namespace)
            .collect();

        let all = std::iter::once(&clients).chain(&namespaces).cloned();
        let ends: Vec<_> = endpoints(nodes).zip(all).collect();
        let hub = create_hub(&ends, mtu)?;
        let veth = Self {
            hub,
            clients,
            nodes: namespaces,
            bounds_tcp_backoff,
        };
        configure(&ends, mtu, arp)?;
        Ok(veth)
    }

    /// Waits until every veth pair is operational. Call it after bringing up the hub's ends: the
    /// kernel detects the carrier asynchronously, and drops packets until then.
    pub(super) fn await_carrier(&self) -> Result<(), NetworkError> {
        let nodes = (1..).map(Node).map(Endpoint::Node).zip(&self.nodes);
        let ends = std::iter::once((Endpoint::Clients, &self.clients)).chain(nodes);
        for (end, namespace) in ends {
            for (namespace, interface) in
                [(namespace, INTERFACE.to_owned()), (&self.hub, hub_end(end))]
            {
                let ready = namespace.run(move || await_operation(&interface));
                let ready = ready.map_err(|source| failed(end, ("start a thread", source)))?;
                ready.map_err(|source| failed(end, ("wait for the veth's carrier", source)))?;
            }
        }
        Ok(())
    }
}

/// The timeout for carrier detection, which normally takes milliseconds.
const CARRIER_DEADLINE: Duration = Duration::from_secs(5);

/// Waits until `interface`, in the calling thread's namespace, can send packets.
fn await_operation(interface: &str) -> io::Result<()> {
    let until = Instant::now() + CARRIER_DEADLINE;
    while !netlink::is_in_operation(interface)? {
        if Instant::now() > until {
            return Err(io::ErrorKind::TimedOut.into());
        }
        std::thread::sleep(Duration::from_micros(200));
    }
    // The kernel reports the state just before it activates the queue, under a lock that this
    // request also needs. Once the request returns, the queue is active.
    netlink::set_queue_length(interface, QUEUE_PACKETS)
}

impl Drop for VethPairs {
    fn drop(&mut self) {
        // Removal fails harmlessly if the interface no longer exists.
        let _ = self.clients.run(|| netlink::remove(INTERFACE));
    }
}

/// Creates the hub namespace, and a veth pair from it to the namespace of each endpoint in `ends`.
fn create_hub(ends: &[(Endpoint, Namespace)], mtu: u16) -> Result<Namespace, NetworkError> {
    let ends = ends.to_vec();
    let create = move || {
        steer_to_one_cpu(0);
        for (end, namespace) in &ends {
            let hub_end = hub_end(*end);
            netlink::add_veth(&hub_end, INTERFACE, mac(*end), namespace.fd().as_fd())
                .map_err(|source| failed(*end, ("create a veth pair", source)))?;
            let queue = netlink::set_queue_length(&hub_end, QUEUE_PACKETS);
            queue.map_err(|source| failed(*end, ("set the queue length", source)))?;
            sys::switch_offloads_off(&hub_end)
                .and_then(|()| sys::set_mtu(&hub_end, mtu))
                .map_err(|error| failed(*end, error))?;
        }
        Ok(())
    };
    let thread = Namespace::create("make the hub", create);
    let made = thread.and_then(|thread| thread.join().expect("creating veth pairs does not panic"));
    let (hub, created) =
        made.map_err(|source| failed(Endpoint::Clients, ("unshare the hub", source)))?;
    created.map(|()| hub)
}

/// Configures and brings up every `eth0`, in parallel.
fn configure(ends: &[(Endpoint, Namespace)], mtu: u16, arp: bool) -> Result<(), NetworkError> {
    let done = in_parallel(&(0..ends.len()).collect(), |index| {
        let (end, namespace) = &ends[index];
        let entered = namespace.enter();
        entered.map_err(|source| failed(*end, ("enter the namespace", source)))?;
        configure_one(*end, mtu, arp)
    });
    done.into_values().collect()
}

fn configure_one(of: Endpoint, mtu: u16, arp: bool) -> Result<(), NetworkError> {
    sys::switch_offloads_off(INTERFACE)
        .and_then(|()| sys::assign(INTERFACE, address_of(of), mtu))
        .map_err(|error| failed(of, error))?;
    netlink::route_group_traffic(INTERFACE)
        .map_err(|source| failed(of, ("add the multicast routes", source)))?;
    // Do this last, because bringing an interface up resets its flags.
    if !arp {
        let set = netlink::set_no_arp(INTERFACE);
        set.map_err(|source| failed(of, ("disable ARP", source)))?;
    }
    let queue = netlink::set_queue_length(INTERFACE, QUEUE_PACKETS);
    queue.map_err(|source| failed(of, ("set the queue length", source)))
}
