//! An unnamed network namespace, and how threads and commands get into it.

use std::{
    fs::File,
    io,
    os::fd::OwnedFd,
    process::Command,
    sync::{Arc, Mutex, mpsc},
    thread::{Builder, JoinHandle},
};

use nix::sched::{CloneFlags, setns, unshare};

use super::{CLIENT_ADDRESS, NetworkError, endpoint::failed};
use crate::{node::Node, sync::lock, sys};

/// A network namespace without a name: it lives as long as this handle, or a process or a thread
/// in it. Clones are the same place: where one is renewed, all are.
#[derive(Debug, Clone)]
pub struct Namespace(Arc<Mutex<NamespaceHandle>>);

#[derive(Debug, Clone)]
struct NamespaceHandle {
    fd: Arc<OwnedFd>,
    /// How often it was renewed.
    renewals: u64,
}

impl Namespace {
    /// Makes a namespace and runs `configure` on a thread that lives in it from the start.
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

    /// Makes and configures a namespace for each node, in parallel.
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

    /// Runs `work` inside the namespace, and waits for it.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let thread = self.spawn("in a namespace", work)?;
        Ok(thread.join().expect("work in a namespace does not panic"))
    }

    /// Makes a namespace in which every address of the network is its own: whoever lives there and
    /// asks for a node gets whoever listens there in its place, and otherwise nobody.
    ///
    /// # Errors
    ///
    /// When it cannot be made.
    pub fn stand_in() -> io::Result<Self> {
        let configure = || {
            sys::raise_loopback()?;
            // A loopback interface takes all of its subnet for itself. This is a second address:
            // the first one stays 127.0.0.1.
            sys::assign("lo:1", CLIENT_ADDRESS, u16::MAX)
        };
        let made = Self::create("stand-in", configure)?.join();
        let (namespace, configured) = made.expect("making a namespace does not panic")?;
        let call = |(call, source)| io::Error::other(format!("{call}: {source}"));
        configured.map_err(call).map(|()| namespace)
    }

    /// Its descriptor, by which the kernel knows it.
    pub(crate) fn fd(&self) -> Arc<OwnedFd> {
        self.handle().fd
    }

    /// The namespace that the calling thread is in.
    pub(crate) fn of_this_thread() -> io::Result<Self> {
        let file = File::open("/proc/thread-self/ns/net")?;
        let (fd, renewals) = (Arc::new(file.into()), 0);
        Ok(Self(Arc::new(Mutex::new(NamespaceHandle { fd, renewals }))))
    }

    /// Puts another namespace in its place, for everybody who enters from now on.
    pub(crate) fn renew(&self, with: &Self) {
        let fd = with.handle().fd;
        let mut handle = lock(&self.0);
        handle.fd = fd;
        handle.renewals += 1;
    }

    fn handle(&self) -> NamespaceHandle {
        lock(&self.0).clone()
    }

    /// How often it was renewed so far: a thread that sees this change has to enter again.
    pub fn renewals(&self) -> u64 {
        self.handle().renewals
    }

    /// Moves the calling thread into the namespace; sockets that it has stay where they were made.
    ///
    /// # Errors
    ///
    /// When the thread may not enter.
    pub fn enter(&self) -> io::Result<()> {
        Ok(setns(self.handle().fd, CloneFlags::CLONE_NEWNET)?)
    }

    /// Runs `work` on a new thread inside the namespace. Sockets opened there stay there for ever,
    /// whichever thread uses them later.
    ///
    /// # Errors
    ///
    /// When the thread cannot be started or may not enter.
    pub fn spawn<T, F>(&self, name: &str, work: F) -> io::Result<JoinHandle<T>>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let fd = self.handle().fd;
        let (entered, result) = mpsc::sync_channel(1);
        let thread = Builder::new().name(name.to_owned()).spawn(move || {
            let inside = setns(fd.as_ref(), CloneFlags::CLONE_NEWNET);
            let refused = inside.is_err();
            // The receiver waits below; it cannot be gone.
            let _ = entered.send(inside);
            if refused {
                // There is no `T` to return, and nobody joins: ends the thread without a message.
                std::panic::resume_unwind(Box::new("not inside"));
            }
            work()
        })?;
        match result.recv() {
            Ok(Ok(())) => Ok(thread),
            Ok(Err(errno)) => Err(errno.into()),
            Err(_) => Err(io::Error::other("the thread ended before it entered")),
        }
    }

    /// Makes `command` start inside the namespace, with every signal unblocked and at its default.
    pub fn contain(&self, command: &mut Command) {
        sys::enter_before_exec(command, self.handle().fd);
    }
}
