//! `ordeal serve`: its pages, and the requests that it must reject.

use crate::browser::Page;
use crate::script::{assert_contains, assert_error};
use crate::{Finish, Results, copy_files, ordeal, read};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};

tests! {
    runs_are_listed_filtered_compared_and_archived,
    foreign_paths_hosts_and_methods_are_rejected,
}

/// A server for a results directory with two runs.
struct Server {
    process: Child,
    address: String,
    results: Results,
}

const RUNS: [&str; 2] = ["20260101T000000Z-one", "20260102T000000Z-other"];

impl Server {
    fn start() -> Self {
        let results = Results::new();
        for name in RUNS {
            let run = results.at("runs").join(name);
            copy_files("tests/runs/earlier", &run);
            ordeal(&["report"]).arg(&run).exits(0);
        }
        // Give the second run a different seed.
        let verdict = results.at("runs").join(RUNS[1]).join("verdict.json");
        let mut stored: serde_json::Value = read(&verdict).parse().unwrap();
        stored["seed"] = json!(4711);
        fs::write(&verdict, stored.to_string()).unwrap();
        let mut command = ordeal(&["serve", "--port=0", "--results"]);
        let command = command.arg(results.path()).stdout(Stdio::piped());
        let mut process = command.stderr(Stdio::null()).spawn().unwrap();
        let mut line = String::new();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        output.read_line(&mut line).unwrap();
        let address = line.trim().strip_prefix("http://").unwrap();
        Server {
            address: address.trim_end_matches('/').to_owned(),
            process,
            results,
        }
    }

    /// Sends the request `line` with the header `host`, and returns the response's head and body.
    fn send(&self, line: &str, host: &str) -> (String, Vec<u8>) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let request = format!("{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        let end = response.windows(4).position(|part| part == b"\r\n\r\n");
        let body = response.split_off(end.unwrap() + 4);
        (String::from_utf8(response).unwrap(), body)
    }

    fn get(&self, path: &str) -> (String, String) {
        let (head, body) = self.send(&format!("GET {path}"), &self.address);
        (head, String::from_utf8_lossy(&body).into_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let pid = Pid::from_raw(i32::try_from(self.process.id()).unwrap());
        let _ = kill(pid, Signal::SIGTERM);
        drop(self.process.wait());
    }
}

fn runs_are_listed_filtered_compared_and_archived() {
    let server = Server::start();
    let (head, all) = server.get("/");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    assert_contains(&head, &["content-security-policy: default-src 'none'"]);
    assert!(RUNS.iter().all(|run| all.contains(run)), "{all}");
    let (_, one) = server.get("/?seed=4711&verdict=violated");
    assert!(one.contains(RUNS[1]) && !one.contains(RUNS[0]), "{one}");
    let (_, none) = server.get("/?text=no+such+commit");
    assert!(!RUNS.iter().any(|run| none.contains(run)), "{none}");

    let [one, other] = RUNS.map(|run| format!("run=runs/{run}"));
    let (head, both) = server.get(&format!("/compare?{one}&{other}"));
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    assert_contains(&both, &["consistency", "<iframe"]);
    let (head, _) = server.get(&format!("/compare?{one}"));
    assert!(head.starts_with("HTTP/1.1 400"), "{head}");

    let report = format!("/results/runs/{}/report.html", RUNS[0]);
    assert!(server.get(&report).1.contains("<header class=\"invalid\">"));
    let files = format!("/results/runs/{}", RUNS[0]);
    assert!(all.contains(&format!("href=\"{files}\"")), "{all}");
    let home = server.results.at("runs").join(RUNS[0]).join("nodes/n1");
    fs::create_dir_all(&home).unwrap();
    fs::write(home.join("a b.html"), "<script>").unwrap();
    std::os::unix::fs::symlink("/", home.join("root")).unwrap();
    assert_contains(&server.get(&files).1, &[&report, "nodes/"]);
    let (_, listed) = server.get(&format!("{files}/nodes/n1"));
    assert!(listed.contains("n1/a%20b.html") && !listed.contains("n1/root"));
    let (head, _) = server.get(&format!("{files}/nodes/n1/a%20b.html"));
    assert_contains(&head, &["text/plain"]);
    for outside in [
        "/results/runs".to_owned(),
        format!("{files}/nodes/n1/root"),
        files + "/..",
    ] {
        assert_contains(&server.get(&outside).0, &["HTTP/1.1 404"]);
    }
    let archive = format!("GET /archive/runs/{}", RUNS[0]);
    let (head, body) = server.send(&archive, &server.address);
    assert!(head.contains("application/gzip"), "{head}");
    assert!(body.windows(2).any(|part| part == [0x1f, 0x8b]));
}

fn foreign_paths_hosts_and_methods_are_rejected() {
    let server = Server::start();
    for path in [
        "/results/../../etc/passwd",
        "/results/%2e%2e/%2e%2e/etc/passwd",
        "/results//etc/passwd",
        "/results/runs",
        "/archive/runs",
        "/archive/..",
        "/nothing",
    ] {
        let (head, body) = server.get(path);
        assert!(head.starts_with("HTTP/1.1 4"), "{path}: {head}");
        assert!(!body.contains("root:"), "{path}");
    }
    let (head, _) = server.send("GET /", "runs.example");
    assert!(head.starts_with("HTTP/1.1 403"), "{head}");
    let (head, _) = server.send("POST /", &server.address);
    assert!(head.starts_with("HTTP/1.1 405"), "{head}");
    let port = server.address.rsplit(':').next().unwrap();
    let again = ordeal(&["serve", "--results", "/", "--port", port]).finish();
    assert_error(&again, 64, &["--port 0"]);
    let missing = ordeal(&["serve", "--results", "/nowhere"]).finish();
    assert_error(&missing, 64, &["/nowhere"]);
}

pub(crate) fn assert_browser_filters_and_compares(page: &mut Page) {
    let server = Server::start();
    for width in [1280, 360] {
        page.reset(width, 800);
        let own = format!("http://{}/", server.address);
        page.go(&own);
        assert_eq!(page.run("document.querySelectorAll('tbody tr').length"), 2);
        page.go_by(
            "document.querySelector('[name=seed]').value = '4711'; \
                    document.querySelector('.filters').requestSubmit()",
        );
        assert_eq!(page.run("document.querySelectorAll('tbody tr').length"), 1);
        page.go(&own);
        page.go_by(
            "document.querySelectorAll('[name=run]').forEach((one) => { one.checked = true }); \
                    document.querySelector('form[action=\"/compare\"]').requestSubmit()",
        );
        assert_eq!(page.run("document.querySelectorAll('iframe').length"), 2);
        let fits = page.run("document.documentElement.scrollWidth <= innerWidth + 1");
        assert_eq!(fits, true);
        assert!(page.console.is_empty(), "{:#?}", page.console);
        let foreign = page.requests.iter().filter(|url| !url.starts_with(&own));
        assert_eq!(foreign.collect::<Vec<_>>(), Vec::<&String>::new());
    }
}
