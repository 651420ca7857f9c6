//! Anonymous network namespaces, and running threads and commands inside them.
//!
//! On a machine that forbids namespaces, a [`Namespace`] wraps a *substitute*, which redirects the
//! node's socket calls instead. The node's processes are then recognized by a [`Mark`], a tag that
//! they inherit. A namespace also carries its node's [`Boot`]: the boot id and the shared memory
//! that a simulated power loss replaces.

use std::{
    cell::{Cell, RefCell},
    fmt::Debug,
    fs::File,
    io,
    net::{SocketAddr, SocketAddrV4},
    os::fd::OwnedFd,
    process::Command,
    sync::{Arc, Mutex, mpsc},
    thread::{Builder, JoinHandle},
};

use nix::sched::{CloneFlags, setns, unshare};

use super::{
    CLIENT_ADDRESS, NetworkError,
    endpoint::failed,
    sockets::{LISTENING, Row, listening, read_table},
};
use crate::{
    mark::Mark,
    node::Node,
    sync::lock,
    sys::{self, Boot},
};

thread_local! {
    /// The mark of the substitute namespace that this thread has entered.
    static ENTERED_MARK: Cell<Option<Mark>> = const { Cell::new(None) };
    /// The boot of the node whose namespace this thread has entered.
    static ENTERED_BOOT: RefCell<Option<Arc<Boot>>> = const { RefCell::new(None) };
}

/// A substitute for a node's namespace, on a machine that forbids namespaces.
pub(super) trait SubstituteNamespace: Debug + Send + Sync {
    /// Gives the calling thread the node's view of the network. This cannot be undone.
    fn enter(&self) -> io::Result<()>;

    /// Configures `command` to start as a process of the node.
    fn contain(&self, command: &mut Command) -> io::Result<()>;

    /// Returns the mark of the node's processes.
    fn mark(&self) -> Mark;

    /// Adapts the network to the node's current sockets. Returns those that listen.
    fn refresh(&self) -> Vec<SocketAddrV4>;

    /// Returns the address to which the node tried to bind `socket`, if that is one of its own.
    fn requested_address(&self, socket: &Row) -> Option<SocketAddr>;

    /// See [`Namespace::missing_ports`].
    fn missing_ports(&self) -> Vec<u16>;
}

/// The rewriting of localhost addresses in a real namespace.
pub(super) trait Routing: Debug + Send + Sync {
    /// Applies it to the calling thread and whatever that starts. This cannot be undone.
    fn enter(&self) -> io::Result<()>;

    /// Returns the address to which the node tried to bind `socket`, if it got another one.
    fn requested_address(&self, socket: &Row) -> Option<SocketAddr>;

    /// See [`Namespace::missing_ports`].
    fn missing_ports(&self) -> Vec<u16>;
}

/// An anonymous network namespace. It exists as long as a handle, process or thread refers to it.
/// Clones share their state, so replacing the namespace of one replaces it for all.
#[derive(Debug, Clone)]
pub struct Namespace(Arc<Mutex<NamespaceHandle>>);

#[derive(Debug, Clone)]
struct NamespaceHandle {
    fd: Arc<OwnedFd>,
    /// The number of times that the namespace has been replaced.
    renewals: u64,
    /// Whether every thread of this process is already inside. Entering is then skipped, because
    /// `setns` needs a privilege even in that case.
    is_current: bool,
    substitute: Option<Arc<dyn SubstituteNamespace>>,
    routing: Option<Arc<dyn Routing>>,
    /// The current boot of the node's machine, once it has lost power.
    boot: Option<Arc<Boot>>,
}

impl NamespaceHandle {
    fn enter(&self) -> io::Result<()> {
        ENTERED_BOOT.set(self.boot.clone());
        match &self.substitute {
            Some(substitute) => substitute
                .enter()
                .map(|()| ENTERED_MARK.set(Some(substitute.mark()))),
            None if self.is_current => Ok(()),
            None => {
                setns(self.fd.as_ref(), CloneFlags::CLONE_NEWNET)?;
                self.routing.iter().try_for_each(|routing| routing.enter())
            }
        }
    }

    fn spawn<T, F>(self, name: &str, work: F) -> io::Result<JoinHandle<T>>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (entered, result) = mpsc::sync_channel(1);
        let thread = Builder::new().name(name.to_owned()).spawn(move || {
            let inside = self.enter();
            let is_denied = inside.is_err();
            // This cannot fail, because the receiver waits below.
            let _ = entered.send(inside);
            if is_denied {
                // There is no `T` to return and the thread is never joined, so unwind without a
                // panic message.
                std::panic::resume_unwind(Box::new("not inside"));
            }
            work()
        })?;
        let exited = |_| io::Error::other("the thread exited before entering the namespace");
        result.recv().map_err(exited)?.map(|()| thread)
    }
}

impl Namespace {
    /// Creates a namespace on a new thread called `name`, and runs `configure` inside it.
    pub(crate) fn create<T, F>(
        name: &str,
        configure: F,
    ) -> io::Result<JoinHandle<io::Result<(Self, T)>>>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        Builder::new().name(name.to_owned()).spawn(move || {
            unshare(CloneFlags::CLONE_NEWNET)?;
            Ok((Self::of_this_thread()?, configure()))
        })
    }

    /// Creates and configures a namespace for each node, in parallel.
    pub(super) fn create_each<T: Send + 'static>(
        nodes: impl IntoIterator<Item = Node>,
        configure: impl Fn(Node) -> Result<T, NetworkError> + Copy + Send + 'static,
    ) -> Result<Vec<(Self, T)>, NetworkError> {
        let start = |node| Self::create(&format!("make {node}"), move || configure(node));
        let started: Vec<_> = nodes.into_iter().map(|node| (node, start(node))).collect();
        let made = started.into_iter().map(|(node, thread)| {
            let made = thread.and_then(|thread| thread.join().expect("configuring does not panic"));
            let (namespace, configured) = made.map_err(|e| failed(node.into(), ("unshare", e)))?;
            Ok((namespace, configured?))
        });
        made.collect()
    }

    /// Runs `work` inside the namespace and returns its result.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        // The backends' own work uses real addresses, so it needs no filter.
        let handle = NamespaceHandle {
            routing: None,
            ..self.handle()
        };
        let thread = handle.spawn("in a namespace", work)?;
        let result = thread.join().expect("work in a namespace does not panic");
        // `work` may have opened sockets, which a substitute must learn about.
        self.refresh();
        Ok(result)
    }

    /// Creates a namespace in which every cluster address is local. A connection to any node from
    /// inside it reaches a stub listening in the same namespace, or is refused.
    ///
    /// # Errors
    ///
    /// Fails if the namespace cannot be created or configured.
    pub fn with_all_addresses() -> io::Result<Self> {
        let configure = || {
            sys::raise_loopback()?;
            // A loopback interface accepts its whole subnet. Add the address as an alias, to keep
            // 127.0.0.1.
            let mtu = u16::MAX;
            sys::assign("lo:1", CLIENT_ADDRESS, mtu)
        };
        let made = Self::create("stub namespace", configure)?.join();
        let (namespace, configured) = made.expect("creating a namespace does not panic")?;
        let call = |(call, source)| io::Error::other(format!("{call}: {source}"));
        configured.map_err(call).map(|()| namespace)
    }

    /// Returns the namespace's file descriptor.
    pub(crate) fn fd(&self) -> Arc<OwnedFd> {
        self.handle().fd
    }

    /// Returns the namespace of the calling thread.
    pub(crate) fn of_this_thread() -> io::Result<Self> {
        let file = File::open("/proc/thread-self/ns/net")?;
        let fd = Arc::new(file.into());
        let renewals = 0;
        let handle = NamespaceHandle {
            fd,
            renewals,
            is_current: false,
            substitute: None,
            routing: None,
            boot: None,
        };
        Ok(Self(Arc::new(Mutex::new(handle))))
    }

    /// Returns the namespace of this process, which must not use any other. Entering it does
    /// nothing, and so needs no privilege.
    #[doc(hidden)]
    pub fn of_this_process() -> io::Result<Self> {
        let namespace = Self::of_this_thread()?;
        lock(&namespace.0).is_current = true;
        Ok(namespace)
    }

    /// Returns a handle that uses `substitute` in place of a namespace.
    pub(super) fn with_substitute(substitute: Arc<dyn SubstituteNamespace>) -> io::Result<Self> {
        let namespace = Self::of_this_thread()?;
        lock(&namespace.0).substitute = Some(substitute);
        Ok(namespace)
    }

    /// Applies `routing` to all threads that enter the namespace later.
    pub(super) fn set_routing(&self, routing: Arc<dyn Routing>) {
        lock(&self.0).routing = Some(routing);
    }

    /// Returns the mark of the node's processes, if there is no real namespace to identify them.
    pub(crate) fn mark(&self) -> Option<Mark> {
        self.handle().substitute.map(|substitute| substitute.mark())
    }

    /// Notifies a substitute that the node's sockets have changed, and returns those that listen.
    pub(crate) fn refresh(&self) -> Option<Vec<SocketAddrV4>> {
        self.handle()
            .substitute
            .map(|substitute| substitute.refresh())
    }

    /// Returns the listening TCP sockets. It lists them from inside, because `/proc/PID/net` is
    /// unavailable once the main thread of a process has exited.
    #[doc(hidden)]
    pub fn listeners(&self) -> io::Result<Vec<SocketAddrV4>> {
        match self.refresh() {
            Some(of_substitute) => Ok(of_substitute),
            None => self.run(listening)?,
        }
    }

    /// Returns the TCP addresses on which the node listens, as it requested them, in ascending
    /// order. Unlike [`Self::listeners`], it includes those that no other endpoint can reach.
    #[doc(hidden)]
    pub fn listening_addresses(&self) -> io::Result<Vec<SocketAddr>> {
        let read = || read_table("tcp", Some(LISTENING));
        let mut addresses = Vec::new();
        let handle = self.handle();
        if let Some(substitute) = handle.substitute {
            // The caller may connect next, so the substitute must know the same sockets.
            let sockets = read()?;
            substitute.refresh();
            addresses.extend(
                sockets
                    .iter()
                    .filter_map(|row| substitute.requested_address(row)),
            );
        } else {
            let requested = |row| handle.routing.as_ref()?.requested_address(row);
            let sockets = self.run(read)??;
            addresses.extend(
                sockets
                    .iter()
                    .map(|row| requested(row).unwrap_or(row.bound)),
            );
        }
        addresses.sort();
        addresses.dedup();
        Ok(addresses)
    }

    /// Returns the TCP ports on which the node has looked for a peer on localhost, and that no node
    /// has bound, in ascending order. There are none unless the nodes share localhost.
    #[doc(hidden)]
    pub fn missing_ports(&self) -> Vec<u16> {
        let handle = self.handle();
        match (handle.substitute, handle.routing) {
            (Some(substitute), _) => substitute.missing_ports(),
            (None, Some(routing)) => routing.missing_ports(),
            (None, None) => Vec::new(),
        }
    }

    /// Returns a name for the calling thread's view of the network, which its children inherit.
    #[doc(hidden)]
    pub fn name_of_current() -> Option<std::path::PathBuf> {
        let entered = ENTERED_MARK
            .get()
            .map(|mark| mark.number().to_string().into());
        entered.or_else(|| std::fs::read_link("/proc/thread-self/ns/net").ok())
    }

    /// Replaces this namespace with `with` for all threads and processes that enter it later.
    pub(crate) fn renew(&self, with: &Self) {
        let fd = with.handle().fd;
        let mut handle = lock(&self.0);
        handle.fd = fd;
        handle.renewals += 1;
    }

    /// Replaces the boot of this namespace's node.
    pub(crate) fn set_boot(&self, boot: Boot) {
        lock(&self.0).boot = Some(Arc::new(boot));
    }

    /// Gives `command` the boot id and the shared memory of this namespace's node.
    pub(crate) fn share_boot(&self, command: &mut Command) {
        if let Some(boot) = self.handle().boot {
            sys::boot_before_exec(command, boot);
        }
    }

    /// Gives `command` the boot id and the shared memory of the node whose namespace the calling
    /// thread has entered.
    #[doc(hidden)]
    pub fn share_current_boot(command: &mut Command) {
        if let Some(boot) = ENTERED_BOOT.with_borrow(Clone::clone) {
            sys::boot_before_exec(command, boot);
        }
    }

    fn handle(&self) -> NamespaceHandle {
        lock(&self.0).clone()
    }

    /// Returns the number of times that the namespace has been replaced. A thread inside it must
    /// enter again when the number changes.
    pub fn renewals(&self) -> u64 {
        self.handle().renewals
    }

    /// Moves the calling thread into the namespace. Existing sockets stay in their original
    /// namespace.
    ///
    /// # Errors
    ///
    /// Fails if the thread lacks permission to enter.
    pub fn enter(&self) -> io::Result<()> {
        self.handle().enter()
    }

    /// Runs `work` on a new thread inside the namespace. Sockets that it opens stay in the
    /// namespace, even if another thread uses them later.
    ///
    /// # Errors
    ///
    /// Fails if the thread cannot be started or cannot enter the namespace.
    pub fn spawn<T, F>(&self, name: &str, work: F) -> io::Result<JoinHandle<T>>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.handle().spawn(name, work)
    }

    /// Configures `command` to start inside the namespace, with all signals unblocked and at their
    /// default disposition.
    pub fn contain(&self, command: &mut Command) {
        let handle = self.handle();
        match handle
            .substitute
            .map(|substitute| substitute.contain(command))
        {
            None => sys::enter_before_exec(command, handle.fd),
            Some(Ok(())) => {}
            Some(Err(error)) => sys::fail_before_exec(command, &error),
        }
    }
}
