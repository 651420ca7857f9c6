//! The protocol of the test nodes. Requests and responses are single lines over TCP, and a response
//! is `ok` followed by the result, or an errno. Every node answers the request `pid`.

use std::{
    io::{self, BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    time::Duration,
};

use ordeal_nemesis::{Node, network::address};

use super::{PORT, TIMEOUT, eventually_some};

pub(crate) fn listen(node: Node) -> TcpListener {
    TcpListener::bind((address(node), PORT)).unwrap()
}

/// Answers the requests of one connection.
pub(crate) fn serve(mut stream: &TcpStream, respond: impl Fn(&str) -> io::Result<String>) {
    for request in BufReader::new(stream).lines().map_while(Result::ok) {
        let result = match request.as_str() {
            "pid" => Ok(std::process::id().to_string()),
            other => respond(other),
        };
        let response = match result {
            Ok(text) => format!("ok {text}\n"),
            Err(error) => format!("{}\n", error.raw_os_error().unwrap()),
        };
        // The client may have disconnected.
        let _ = stream.write_all(response.as_bytes());
    }
}

/// Listens as `node`, and serves each connection on its own thread.
pub(crate) fn serve_all(node: Node, respond: &(impl Fn(&str) -> io::Result<String> + Sync)) {
    std::thread::scope(|scope| {
        for stream in listen(node).incoming() {
            scope.spawn(move || serve(&stream.unwrap(), respond));
        }
    });
}

/// Connects to `node` from the calling thread's namespace.
pub(crate) fn dial(node: Node) -> Connection {
    Connection::open(node, TIMEOUT).unwrap()
}

/// Connects to `node` as soon as it listens.
pub(crate) fn dial_again(node: Node) -> Connection {
    eventually_some("the node serves", || Connection::open(node, TIMEOUT).ok())
}

#[derive(Debug)]
pub(crate) struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects to `node`. `timeout` applies to the connection and to each request.
    pub(crate) fn open(node: Node, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&(address(node), PORT).into(), timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sets the timeout for subsequent responses.
    pub(crate) fn set_timeout(&self, timeout: Duration) {
        self.0.get_ref().set_read_timeout(Some(timeout)).unwrap();
    }

    /// Sends `request` and returns the response. The inner error is an errno that the node
    /// reported.
    pub(crate) fn request(&mut self, request: &str) -> io::Result<Result<String, i32>> {
        let line = format!("{request}\n");
        self.0.get_mut().write_all(line.as_bytes())?;
        self.receive()
    }

    /// Waits for a response without sending a request.
    pub(crate) fn receive(&mut self) -> io::Result<Result<String, i32>> {
        let mut line = String::new();
        if self.0.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let line = line.trim_end_matches('\n');
        Ok(match line.strip_prefix("ok ") {
            Some(text) => Ok(text.to_owned()),
            None => Err(line.parse().unwrap()),
        })
    }

    /// Sends `request` and returns its result. Panics on any error.
    pub(crate) fn must(&mut self, request: &str) -> String {
        match self.request(request) {
            Ok(Ok(text)) => text,
            other => panic!("{request}: {other:?}"),
        }
    }

    /// Sends `request`, which must fail, and returns the errno.
    pub(crate) fn errno(&mut self, request: &str) -> i32 {
        self.request(request).unwrap().expect_err(request)
    }

    pub(crate) fn pid(&mut self) -> u32 {
        self.must("pid").parse().unwrap()
    }
}
