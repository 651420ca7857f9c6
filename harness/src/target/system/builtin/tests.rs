//! Tests of the clients and of learning, against fake nodes on loopback addresses.

use super::*;
use crate::target::{Client as _, Outcome, Reply};
use ordeal_workloads::{Key, Request};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

const NODES: usize = 3;
const LINES: &str = "write = 'SET {key} {value}'\nread = 'GET {key}'\n";
const RULES: &str = r"
    write = { request = 'SET {key} {value}', ok.body = '^OK$', fail.body = '^BUSY$' }
    read.request = 'GET {key}'
    read.ok.body = '^V'
    read.value = '^V (\S+)'
    read.version = '@(\d+)'
    read.absent.body = '^NIL$'
";

/// The state that the fake nodes share.
#[derive(Default)]
struct Store {
    values: BTreeMap<String, String>,
    paused: Vec<usize>,
    /// Each request so far, with its node.
    requests: Vec<(usize, String)>,
}

/// What a fake node does with a request.
enum Action {
    Send(String),
    /// Sends the first text, and then repeats the second forever, with this pause in between.
    Stream(&'static str, String, Duration),
    Close,
}

fn line(text: impl AsRef<str>) -> Action {
    Action::Send(format!("{}\n", text.as_ref()))
}

struct Cluster {
    service: Arc<Service>,
    store: Arc<Mutex<Store>>,
    started: Instant,
}

impl Cluster {
    /// Starts nodes that pass their index and the words of each request to `respond`.
    async fn start(
        transport: Transport,
        table: &str,
        respond: impl Fn(usize, &[&str], &mut Store) -> Action + Send + Sync + 'static,
    ) -> Self {
        let store = Arc::new(Mutex::new(Store::default()));
        let respond = Arc::new(respond);
        let mut addresses = Vec::new();
        for (node, host) in (0..NODES).zip(1..) {
            let listener = TcpListener::bind((Ipv4Addr::new(127, 0, 0, host), 0));
            let listener = listener.await.unwrap();
            addresses.push(listener.local_addr().unwrap());

            let (store, respond) = (store.clone(), respond.clone());
            let decide = move |request: &str| {
                let mut store = store.lock();
                store.requests.push((node, request.trim().to_owned()));
                respond(
                    node,
                    &Vec::from_iter(request.split_whitespace()),
                    &mut store,
                )
            };
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(serve(stream, decide.clone()));
                }
            });
        }

        let requests: Requests = toml::from_str(table).unwrap();
        check(transport, &requests, &[]).unwrap();
        let settings = Settings {
            addresses,
            options: BTreeMap::new(),
            key_prefix: String::new(),
            has_fixed_leader: false,
            has_large_values: false,
        };
        let api = Arc::new(Api::new(transport, &requests).unwrap());
        Cluster {
            service: Arc::new(Service::new(api, settings)),
            store,
            started: Instant::now(),
        }
    }

    async fn invoke(&self, node: usize, f: &'static str, value: Value) -> Reply {
        let address = self.service.settings.addresses[node];
        let mut client = BuiltInClient::new(self.service.clone(), address, Duration::from_secs(3));
        client.invoke_request(&Request::of(f, Key(1), value)).await
    }

    /// Returns what was learned, or the error, as text.
    async fn learn(&self, has_local_reads: bool) -> String {
        match learn(self.service.clone(), self, has_local_reads).await {
            Ok(learned) => learned.to_string(),
            Err(LearningError::NeverServed(text) | LearningError::Unclear(text)) => text,
        }
    }
}

async fn serve(mut stream: TcpStream, decide: impl Fn(&str) -> Action) -> std::io::Result<()> {
    let mut request = [0; 1024];
    let length = stream.read(&mut request).await?;
    match decide(&String::from_utf8_lossy(&request[..length])) {
        Action::Send(response) => stream.write_all(response.as_bytes()).await,
        Action::Close => Ok(()),
        Action::Stream(head, part, pause) => {
            stream.write_all(head.as_bytes()).await?;
            loop {
                stream.write_all(part.as_bytes()).await?;
                tokio::time::sleep(pause).await;
            }
        }
    }
}

impl Laboratory for Cluster {
    fn is_overdue(&self) -> bool {
        self.started.elapsed() > Duration::from_secs(1)
    }

    fn report_wait(&self, _: &str) {}

    fn pause(&self, node: usize) -> Result<(), String> {
        self.store.lock().paused.push(node);
        Ok(())
    }

    fn kill(&self, node: usize) -> Result<(), String> {
        self.pause(node)
    }

    fn resume_all(&self) -> Result<(), String> {
        self.store.lock().paused.clear();
        Ok(())
    }
}

/// Performs a request of the fake line protocol.
fn apply(words: &[&str], store: &mut Store) -> Action {
    match *words {
        ["SET", key, value] => {
            store.values.insert(key.to_owned(), value.to_owned());
            line("OK")
        }
        ["GET", key] => line(
            store
                .values
                .get(key)
                .map_or("NIL".into(), |it| format!("V {it}")),
        ),
        ["DEL", key] => line(store.values.remove(key).map_or("NIL", |_| "DELETED")),
        ["CAS", key, old, new] if store.values.get(key).is_some_and(|it| it == old) => {
            store.values.insert(key.to_owned(), new.to_owned());
            line("SWAPPED")
        }
        ["CAS", ..] => line("DIFFERENT"),
        _ => line("ERR unknown command"),
    }
}

fn outcome(reply: &Reply) -> String {
    match &reply.outcome {
        Outcome::Ok(value) => format!("ok {value}"),
        Outcome::Fail(_) => format!("fail {}", reply.code),
        Outcome::Info(_) => format!("info {}", reply.code),
    }
}

#[tokio::test]
async fn only_a_rule_makes_a_response_definite() {
    let respond = |_, words: &[&str], _: &mut Store| match words[2] {
        "1" => line("OK"),
        "2" => line("BUSY"),
        "3" => line("NOT_LEADER"),
        _ => Action::Close,
    };
    let cluster = Cluster::start(Transport::Line, RULES, respond).await;

    for (value, expected) in [
        (1, "ok null"),
        (2, "fail client.line.write.fail"),
        (3, "info UNMATCHED"),
        (4, "info CONNECTION_LOST"),
    ] {
        assert_eq!(
            outcome(&cluster.invoke(0, "write", json!(value)).await),
            expected
        );
    }
    assert_eq!(cluster.store.lock().requests.len(), 4, "nothing is resent");
}

#[tokio::test]
async fn text_in_the_place_of_the_value_is_not_a_value() {
    let respond = |node, _: &[&str], _: &mut Store| line(["V 17", "NIL", "V 10.0.0.1:80"][node]);
    let cluster = Cluster::start(Transport::Line, RULES, respond).await;
    for (node, expected) in ["ok 17", "ok null", "fail UNMATCHED"]
        .into_iter()
        .enumerate()
    {
        assert_eq!(
            outcome(&cluster.invoke(node, "read", Value::Null).await),
            expected
        );
    }
}

#[tokio::test]
async fn redirect_is_not_followed() {
    let table = "write = { request = 'PUT /{key}/{value}', ok.status = 200 }\nread = 'GET /{key}'";
    let redirect = "HTTP/1.1 307 Moved\r\nLocation: /again\r\nContent-Length: 0\r\n\r\n";
    let respond = |_, _: &[&str], _: &mut Store| Action::Send(redirect.to_owned());
    let cluster = Cluster::start(Transport::Http, table, respond).await;

    assert_eq!(
        outcome(&cluster.invoke(0, "write", json!(1)).await),
        "info UNMATCHED"
    );
    assert_eq!(cluster.store.lock().requests.len(), 1);
}

#[tokio::test]
async fn cas_by_version_sends_the_version_that_it_read() {
    let cas =
        "cas = { request = 'IF {key} {version} {value}', ok.body = 'OK', mismatch.body = 'NO' }";
    let respond = |_, words: &[&str], _: &mut Store| match words {
        ["GET", _] => line("V 5 @9"),
        [.., "6"] => line("OK"),
        _ => line("NO"),
    };
    let cluster = Cluster::start(Transport::Line, &format!("{RULES}{cas}"), respond).await;

    for (pair, expected) in [
        ([5, 6], "ok true"),
        ([5, 7], "fail DECLINED"),
        ([4, 8], "fail DECLINED"),
    ] {
        assert_eq!(
            outcome(&cluster.invoke(0, "cas", json!(pair)).await),
            expected
        );
    }
    let requests = cluster.store.lock().requests.clone();
    let requests = Vec::from_iter(requests.into_iter().map(|(_, request)| request));
    assert_eq!(
        requests,
        ["GET 1", "IF 1 9 6", "GET 1", "IF 1 9 7", "GET 1"]
    );
}

#[tokio::test]
async fn writes_follow_the_node_that_acknowledged_one() {
    let table = RULES.replace("ok.body = '^OK$'", "ok.body = '^OK$', at = 'leader'");
    let respond = |node, _: &[&str], _: &mut Store| line(if node == 2 { "OK" } else { "NO" });
    let cluster = Cluster::start(Transport::Line, &table, respond).await;

    for own in [0, 2, 0, 1] {
        cluster.invoke(own, "write", json!(1)).await;
    }
    let nodes = Vec::from_iter(cluster.store.lock().requests.iter().map(|(node, _)| *node));
    assert_eq!(nodes, [0, 2, 2, 2]);
}

/// Returns the error of learning from nodes that answer `head`, and then `size` bytes forever, with
/// `pause` in between.
async fn learn_from_stream(
    transport: Transport,
    head: &'static str,
    size: usize,
    pause: Duration,
) -> String {
    let table = match transport {
        Transport::Http => "write = 'PUT /{key}/{value}'\nread = 'GET /{key}'",
        _ => LINES,
    };
    let respond = move |_, words: &[&str], _: &mut Store| {
        if words.contains(&"GET") {
            return Action::Close;
        }
        Action::Stream(head, "x".repeat(size), pause)
    };
    let cluster = Cluster::start(transport, table, respond).await;
    cluster.learn(false).await
}

#[tokio::test]
async fn huge_response_is_an_error_of_learning() {
    let mut errors = Vec::new();
    for (transport, head) in [
        (Transport::Http, "HTTP/1.1 200 OK\r\n\r\n"),
        (Transport::Line, ""),
        (Transport::Resp, "$999999999\r\n"),
    ] {
        errors.push(learn_from_stream(transport, head, 1 << 20, Duration::ZERO).await);
    }
    insta::assert_snapshot!(errors.join("\n"));
}

#[tokio::test]
async fn endless_response_is_an_error_of_learning() {
    let learn =
        |transport, head| learn_from_stream(transport, head, 40, Duration::from_millis(100));
    let errors = tokio::join!(
        learn(Transport::Http, "HTTP/1.1 200 OK\r\n\r\n"),
        learn(Transport::Line, ""),
        learn(Transport::Resp, "+"),
    );
    insta::assert_snapshot!(<[String; 3]>::from(errors).join("\n"));
}

#[tokio::test]
async fn rules_are_learned_where_followers_refuse() {
    let changes = "delete = 'DEL {key}'\n\
                   cas = { request = 'CAS {key} {old} {value}', mismatch.body = 'DIFFERENT' }";
    let respond = |node, words: &[&str], store: &mut Store| match node {
        1 => apply(words, store),
        _ => line("REDIRECT n2"),
    };
    let cluster = Cluster::start(Transport::Line, &format!("{LINES}{changes}"), respond).await;
    insta::assert_snapshot!(cluster.learn(false).await);
}

/// The followers forward requests, and report an absent key as they report a lost leader.
#[tokio::test]
async fn response_of_an_isolated_node_is_not_learned_as_absent() {
    let respond = |node, words: &[&str], store: &mut Store| {
        let is_absent = words[0] == "GET" && !store.values.contains_key(words[1]);
        if node != 0 && (is_absent || store.paused.contains(&0)) {
            return line("ERR leader unreachable");
        }
        apply(words, store)
    };
    let learned = Cluster::start(Transport::Line, LINES, respond)
        .await
        .learn(false)
        .await;
    assert!(
        learned.contains("read.absent = { body = \"^NIL$\" }\n"),
        "{learned}"
    );
}

/// The followers refuse reads with the same response as the leader gives for an absent key.
#[tokio::test]
async fn ambiguous_absence_is_left_to_the_user() {
    let respond = |node, words: &[&str], store: &mut Store| match node {
        0 => apply(words, store),
        _ => line("NIL"),
    };
    let strict = Cluster::start(Transport::Line, LINES, respond).await;
    let local = Cluster::start(Transport::Line, LINES, respond).await;
    let (strict, local) = tokio::join!(strict.learn(false), local.learn(true));

    insta::assert_snapshot!(strict);
    assert!(local.contains("read.absent"), "{local}");
}

#[tokio::test]
async fn wrong_template_is_reported_with_both_responses() {
    let table = "write = 'PUT {key} {value}'\nread = 'GET {key}'";
    let respond = |_, words: &[&str], store: &mut Store| apply(words, store);
    let error = Cluster::start(Transport::Line, table, respond)
        .await
        .learn(false)
        .await;
    assert!(
        error.contains("ERR unknown command") && error.contains("NIL"),
        "{error}"
    );
}

#[tokio::test]
async fn line_that_lacks_its_end_matches_only_a_rule_that_expects_it() {
    let respond = |_, _: &[&str], _: &mut Store| Action::Send("NIL".to_owned());
    let expecting = RULES.replace("absent.body = '^NIL$'", "absent.status = 'closed'");
    for (table, expected) in [(RULES, "fail UNMATCHED"), (&expecting, "ok null")] {
        let cluster = Cluster::start(Transport::Line, table, respond).await;
        assert_eq!(
            outcome(&cluster.invoke(0, "read", Value::Null).await),
            expected
        );
    }
}

/// The responses have no length, and the body for an absent key is empty.
#[tokio::test]
async fn absence_that_a_kill_could_imitate_is_not_learned() {
    let table = "write = 'PUT /{key}?{value}'\nread = 'GET /{key}'";
    let respond = |_, words: &[&str], store: &mut Store| {
        if let Some((key, value)) = words[1].split_once('?') {
            store.values.insert(key.to_owned(), value.to_owned());
        }
        let body = store.values.get(words[1]).map_or("", String::as_str);
        Action::Send(format!("HTTP/1.0 200 OK\r\n\r\n{body}"))
    };
    let error = Cluster::start(Transport::Http, table, respond)
        .await
        .learn(false)
        .await;
    assert!(error.contains("a kill cuts short"), "{error}");
}

#[tokio::test]
async fn name_of_the_leader_and_the_date_may_vary() {
    let respond = |node: usize, words: &[&str], store: &mut Store| {
        if node != usize::from(store.paused.contains(&0)) {
            return line("ERR follower");
        }
        let action = apply(words, store);
        match words[0] {
            "SET" => line(format!("stored by {} on Mon", ["alpha", "beta"][node])),
            _ => action,
        }
    };
    let learned = Cluster::start(Transport::Line, LINES, respond)
        .await
        .learn(false)
        .await;
    assert!(learned.contains(r"'^stored by \w+ on \w+$'"), "{learned}");
}
