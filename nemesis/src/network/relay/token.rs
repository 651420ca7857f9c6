//! The number by which epoll reports a socket of the relay.

use rustix::event::epoll::EventData;

use super::entrances::Route;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token {
    /// The eventfd that announces requests.
    Requests,
    Entrance(Route),
    /// The UDP socket with this receiver and port.
    Datagrams(u8, u16),
    /// One side, 0 or 1, of the connection with this id.
    Connection(u32, u8),
}

impl From<Token> for EventData {
    fn from(token: Token) -> Self {
        let (head, tail) = match token {
            Token::Requests => ([0, 0, 0, 0], 0),
            Token::Entrance(route) => ([1, route.from, route.to, 0], route.port.into()),
            Token::Datagrams(receiver, port) => ([2, receiver, 0, 0], port.into()),
            Token::Connection(id, side) => ([3, side, 0, 0], id),
        };
        Self::new_u64(u64::from(u32::from_be_bytes(head)) << 32 | u64::from(tail))
    }
}

impl From<EventData> for Token {
    fn from(data: EventData) -> Self {
        let [kind, from, to, _, tail @ ..] = data.u64().to_be_bytes();
        let port = u16::from_be_bytes([tail[2], tail[3]]);
        match kind {
            0 => Self::Requests,
            1 => Self::Entrance(Route { from, to, port }),
            2 => Self::Datagrams(from, port),
            _ => Self::Connection(u32::from_be_bytes(tail), from),
        }
    }
}
