//! `ordeal serve`: all runs in a browser, on this machine alone.
//!
//! ```text
//!   /                     every run, with what it came to; ?verdict=violated&target=raft … filters
//!   /compare?run=A&run=B  two runs side by side
//!   /archive/RUN          a run as .tar.gz, without the nodes' own data
//!   /results/PATH         a file that a run or a campaign has left, like its report
//! ```

mod archive;
mod results;

use crate::args::ServeArgs;
use crate::console::{print, say};
use crate::failure::Failure;
use crate::printable;
use crate::report::{Filter, comparison, run_list_page};
use crate::verdict::Exit;
use axum::Router;
use axum::body::Body;
use axum::extract::{Path as At, Query, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use results::ResultsFolder;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;

/// Pages have their scripts and styles in them, and need nothing from anywhere.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                      img-src data:; frame-src 'self'; form-action 'self'; base-uri 'none'";

/// What cannot be shown, and why.
type HttpError = (StatusCode, String);

/// Answers until it is ended.
pub(crate) fn serve(args: &ServeArgs) -> Result<Exit, Failure> {
    let (path, port) = (printable::path(&args.results), args.port);
    let unread = |error| Failure::usage(format!("cannot read {path}: {error}; see --results"));
    let results = args.results.canonicalize().map_err(unread)?;
    let runtime = tokio::runtime::Runtime::new();
    let served = runtime.and_then(|runtime| runtime.block_on(answer(results, port)));
    served.map(|()| Exit::Valid).map_err(|error| {
        Failure::usage(format!(
            "cannot listen on 127.0.0.1:{port}: {error}; --port 0 takes a free one"
        ))
    })
}

async fn answer(results: PathBuf, port: u16) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    let port = listener.local_addr()?.port();
    let path = printable::path(&results);
    print(&format!("http://127.0.0.1:{port}/\n"))?;
    say(format_args!(
        "shows the runs in {path} until it is ended, by Ctrl-C"
    ));
    axum::serve(listener, routes(results, port)).await
}

fn routes(results: PathBuf, port: u16) -> Router {
    let names = ["127.0.0.1", "localhost"].map(|name| format!("{name}:{port}"));
    Router::new()
        .route("/", get(index))
        .route("/compare", get(compare))
        .route("/archive/{*run}", get(archived))
        .route("/results/{*path}", get(file))
        .with_state(Arc::new(ResultsFolder::new(results)))
        .layer(from_fn_with_state(Arc::new(names), guarded))
}

/// A page of somebody else must not read runs by having this address under a name of its own.
async fn guarded(State(names): State<Arc<[String; 2]>>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST);
    let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !names.iter().any(|name| name == host) {
        let why = "runs are shown on 127.0.0.1 only";
        return (StatusCode::FORBIDDEN, why).into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static(POLICY),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    response
}

/// Looks at files where that holds up nobody else.
async fn looked<T: Send + 'static>(
    look: impl FnOnce() -> Result<T, HttpError> + Send + 'static,
) -> Result<T, HttpError> {
    let broken = |_| (StatusCode::INTERNAL_SERVER_ERROR, "it panicked".to_owned());
    spawn_blocking(look).await.map_err(broken)?
}

async fn index(
    State(results): State<Arc<ResultsFolder>>,
    Query(filter): Query<Filter>,
) -> Result<Html<String>, HttpError> {
    looked(move || {
        Ok(Html(run_list_page(
            &results.runs(),
            &results.campaigns(),
            &filter,
        )))
    })
    .await
}

async fn compare(
    State(results): State<Arc<ResultsFolder>>,
    Query(asked): Query<Vec<(String, String)>>,
) -> Result<Html<String>, HttpError> {
    looked(move || {
        let asked = asked.into_iter().filter(|(name, _)| name == "run");
        let asked: Vec<String> = asked.map(|(_, run)| run).collect();
        let [one, other] = asked.as_slice() else {
            let why = format!("choose two runs, not {}", asked.len());
            return Err((StatusCode::BAD_REQUEST, why));
        };
        let [one, other] = [results.run(one)?, results.run(other)?];
        Ok(Html(comparison(&one, &other)))
    })
    .await
}

async fn archived(
    State(results): State<Arc<ResultsFolder>>,
    At(run): At<String>,
) -> Result<Response, HttpError> {
    let folder = looked(move || results.folder(&run)).await?;
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let disposition = format!("attachment; filename=\"{name}.tar.gz\"");
    let kind = [
        (header::CONTENT_TYPE, "application/gzip".to_owned()),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((kind, archive::of(folder)).into_response())
}

async fn file(
    State(results): State<Arc<ResultsFolder>>,
    At(path): At<String>,
) -> Result<Response, HttpError> {
    let (path, file) = looked(move || results.file(&path)).await?;
    let kind = match path.extension().and_then(|end| end.to_str()) {
        Some("html") => "text/html; charset=utf-8",
        Some("json") => "application/json",
        _ => "text/plain; charset=utf-8",
    };
    let body: Body = archive::streamed(move |mut out| io::copy(&mut &file, &mut out).map(|_| ()));
    Ok(([(header::CONTENT_TYPE, kind)], body).into_response())
}
