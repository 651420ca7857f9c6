//! Detects whether a node has a listening TCP socket, which it needs in order to serve clients.

use std::io;

use super::{ProcessError, supervisor::Supervisor};
use crate::network::sockets;

impl Supervisor {
    pub(super) fn listens(&self) -> Result<bool, ProcessError> {
        self.live_process("inspect", &mut self.lock())?;
        let listens = self.is_listening();
        listens.map_err(|source| self.call("read /proc", source))
    }

    /// Lists the sockets from inside the namespace, because `/proc/PID/net` is unavailable once the
    /// main thread of the process has exited.
    pub(super) fn is_listening(&self) -> io::Result<bool> {
        if let Some(is_listening) = self.namespace.refresh() {
            return Ok(is_listening);
        }
        let sockets = self.namespace.run(sockets)??;
        Ok(sockets.lines().any(is_listening))
    }
}

/// Parses a `/proc/net/tcp` line, `sl local_address rem_address st …`. State `0A` is LISTEN.
fn is_listening(line: &str) -> bool {
    line.split_whitespace().nth(3) == Some("0A")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_listening_sockets_by_state() {
        let line = "   0: 01004D0A:1B58 00000000:0000 0A 00000000:00000000 00:00000000 00000000";
        assert!(is_listening(line));
        let line = "   1: 01004D0A:1B58 FE004D0A:9C40 01 00000000:00000000 00:00000000 00000000";
        assert!(!is_listening(line));
        assert!(!is_listening(""));
    }
}
