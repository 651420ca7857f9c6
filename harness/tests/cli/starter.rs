//! The clients that `ordeal target new` generates, each tested alone against a stub node.

use crate::{Finish, Results, ordeal, prerequisite, words};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};

tests! {
    python_client_forwards_values_and_classifies_errors
        => assert_client("python", "", "python3 client.py"),
    shell_client_forwards_values_and_classifies_errors
        => assert_client("shell", "", "bash client.sh"),
    javascript_client_forwards_values_and_classifies_errors
        => assert_client("javascript", "", "node client.mjs"),
    rust_client_forwards_values_and_classifies_errors
        => assert_client("rust", "rustc client.rs", "./client"),
    go_client_forwards_values_and_classifies_errors
        => assert_client("go", "go build -o client client.go", "./client"),
}

/// Register values that a node returns, each with the JSON that the client must report. The shell
/// client replaces control characters with `?`.
const VALUES: [(&str, &str); 11] = [
    ("17", "17"),
    ("-4", "-4"),
    ("007", "7"),
    ("1 7x", r#""1 7x""#),
    ("1_7", r#""1_7""#),
    ("17\0", r#""17?""#),
    ("null", r#""null""#),
    ("17.5", r#""17.5""#),
    ("99999999999999999999", r#""99999999999999999999""#),
    (r#""17""#, r#""\"17\"""#),
    (r#"1"7\"x\\"#, r#""1\"7\\\"x\\\\""#),
];

/// Broken responses to a write, each with the outcome that the client must report. `None` means
/// that the node refuses the connection.
const FAILURES: [(Option<&str>, &str); 6] = [
    (None, "fail"),
    (Some(""), "info"),
    (Some("\"\\ \"no\": \\HTTP\\\" }\r\n\r\n"), "info"),
    (Some("HTTP/1.1 500 \"no\\ \"luck\\\"\r\n\r\n"), "info"),
    (
        Some("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n\"\\"),
        "info",
    ),
    (
        Some("HTTP/1.1 200 OK\r\nContent-Length: 99999999999999\r\n\r\n"),
        "info",
    ),
];

/// Tests the client in `language`, given the commands that build it (if any) and start it.
fn assert_client(language: &str, build: &str, start: &str) {
    let (build, start) = (words(build), &words(start));
    prerequisite::program(build.first().unwrap_or(&start[0]));
    let directory = Results::new();
    let mut new = ordeal(&["target", "new", "--client", language]);
    new.arg(directory.path()).exits(0);
    if let Some((program, args)) = build.split_first() {
        let mut compiler = Command::new(program);
        compiler.args(args).current_dir(directory.path());
        compiler.env("GOCACHE", directory.at("cache"));
        compiler.exits(0);
    }
    for (value, expected) in VALUES {
        let length = value.len();
        let http_response = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{value}");
        let response = call_client(directory.path(), start, "read", Some(&http_response));
        let response = response.to_string().replace("\\u0000", "?");
        let expected = format!("{{\"id\":1,\"ok\":{expected}}}");
        assert_eq!(response, expected, "{language}, {value:?}");
    }
    for (http_response, expected) in FAILURES {
        let response = call_client(directory.path(), start, "write", http_response);
        let reason = response[expected].as_str().unwrap_or_default();
        let is_well_formed = response == json!({"id": 1, expected: reason}) && !reason.is_empty();
        assert!(is_well_formed, "{language}, {http_response:?}: {response}");
    }
    let large = format!("17:70000:{}", "x".repeat(70_000));
    for (f, value, expected) in [
        ("write", json!(large), (None, &*large)),
        ("cas", json!([large, 5]), (Some(&*large), "5")),
        ("cas", json!([null, large]), (Some(""), &*large)),
    ] {
        let (condition, body) = forwarded(directory.path(), start, f, &value);
        // `assert_eq` would print the whole value.
        let is_intact = (condition.as_deref(), &*body) == expected;
        assert!(is_intact, "{language}, {f}");
    }
}

/// Starts a client for the node at `address`, and sends it one request.
fn start_client(
    directory: &Path,
    start: &[&str],
    address: SocketAddr,
    f: &str,
    value: &Value,
) -> Child {
    let mut client = Command::new(start[0])
        .env("PATH", prerequisite::path())
        .args(&start[1..])
        .arg(address.to_string())
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let request = format!(r#"{{"id":1,"f":"{f}","key":3,"value":{value},"timeout_ms":60000}}"#);
    writeln!(client.stdin.take().unwrap(), "{request}").unwrap();
    client
}

/// Returns the `If-Match` header and the body of the HTTP request that a client sends for `f`.
fn forwarded(directory: &Path, start: &[&str], f: &str, value: &Value) -> (Option<String>, String) {
    let node = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = start_client(directory, start, node.local_addr().unwrap(), f, value);
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let mut connection = BufReader::new(node.accept().unwrap().0);
        let lines = connection.by_ref().lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let header = |name| {
            let mut lines = head.iter();
            lines.find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()))
        };
        let mut body = vec![0; header("Content-Length:").unwrap().parse().unwrap()];
        connection.read_exact(&mut body).unwrap();
        let request = (header("If-Match:"), String::from_utf8(body).unwrap());
        sender.send(request).unwrap();
    });
    client.wait_with_output().unwrap();
    receiver.try_recv().expect("the client sent no request")
}

/// Sends the request `f` to a client and returns its response. The stub node sends `http_response`
/// and closes the connection.
fn call_client(directory: &Path, start: &[&str], f: &str, http_response: Option<&str>) -> Value {
    let node = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut address = node.local_addr().unwrap();
    if http_response.is_none() {
        // The listener holds this port on 127.0.0.1, so no other process can have it on all
        // addresses.
        address.set_ip([127, 0, 0, 2].into());
    }
    let client = start_client(directory, start, address, f, &json!(17));
    if let Some(http_response) = http_response.map(str::to_owned) {
        std::thread::spawn(move || {
            let (mut connection, _) = node.accept().unwrap();
            let lines = BufReader::new(connection.try_clone().unwrap()).lines();
            let head = lines.map_while(|line| line.ok().filter(|line| !line.is_empty()));
            assert!(head.count() > 1);
            connection.write_all(http_response.as_bytes()).unwrap();
        });
    }
    let output = client.wait_with_output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let line = text.strip_prefix("ready\n").expect(&text);
    serde_json::from_str(line).expect(&text)
}
