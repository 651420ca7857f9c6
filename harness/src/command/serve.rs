//! `ordeal serve`: a read-only web interface to the results directory, on loopback only.
//!
//! ```text
//!   /                     the list of runs; ?verdict=violated&target=raft filters it
//!   /compare?run=A&run=B  two runs side by side
//!   /history/NAME         the findings of a campaign, over all the times that it ran
//!   /archive/RUN          a run as .tar.gz, without the nodes' data directories
//!   /results/PATH         a file of a run or a campaign, or a list of a run's files
//! ```

mod archive;
mod results;

use crate::args::ServeArgs;
use crate::failure::Failure;
use crate::output::console::{print, print_error_line};
use crate::output::printable;
use crate::report::{Filter, comparison, history_page, listing_page, run_list_page};
use crate::verdict::Exit;
use axum::Router;
use axum::body::Body;
use axum::extract::{Path as UrlPath, Query, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use results::{ResultsDir, is_below_run};
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;

/// The content security policy. Pages embed their scripts and styles, and load nothing else.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                      img-src data:; frame-src 'self'; form-action 'self'; base-uri 'none'";

/// An HTTP error status and its message.
type HttpError = (StatusCode, String);

/// Serves the results directory until the process is terminated.
pub(crate) fn serve(args: &ServeArgs) -> Result<Exit, Failure> {
    let path = printable::path(&args.results);
    let port = args.port;
    let unreadable = |error| Failure::usage(format!("cannot read {path}: {error}; see --results"));
    let results = args.results.canonicalize().map_err(unreadable)?;
    let runtime = tokio::runtime::Runtime::new();
    let served = runtime.and_then(|runtime| runtime.block_on(listen(results, port)));
    served.map(|()| Exit::Valid).map_err(|error| {
        Failure::usage(format!(
            "cannot listen on 127.0.0.1:{port}: {error}; use --port 0 to select a free port"
        ))
    })
}

async fn listen(results: PathBuf, port: u16) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    let port = listener.local_addr()?.port();
    let path = printable::path(&results);
    print(&format!("http://127.0.0.1:{port}/\n"))?;
    print_error_line(format_args!(
        "serving the runs in {path}; press Ctrl-C to stop"
    ));
    axum::serve(listener, routes(results, port)).await
}

fn routes(results: PathBuf, port: u16) -> Router {
    let allowed_hosts = ["127.0.0.1", "localhost"].map(|name| format!("{name}:{port}"));
    Router::new()
        .route("/", get(index))
        .route("/compare", get(compare))
        .route("/history/{name}", get(history))
        .route("/archive/{*run}", get(download_archive))
        .route("/results/{*path}", get(file))
        .with_state(Arc::new(ResultsDir::new(results)))
        .layer(from_fn_with_state(Arc::new(allowed_hosts), check_host))
}

/// Rejects requests whose `Host` is not a loopback name with this server's port, which prevents DNS
/// rebinding. Adds the security headers to all other responses.
async fn check_host(
    State(allowed_hosts): State<Arc<[String; 2]>>,
    request: Request,
    next: Next,
) -> Response {
    let host = request.headers().get(header::HOST);
    let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !allowed_hosts.iter().any(|name| name == host) {
        let why = format!(
            "forbidden: the Host header must be {}",
            allowed_hosts.join(" or ")
        );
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

/// Runs the file system work `task` on a blocking thread, so that it does not delay other requests.
async fn run_blocking<T: Send + 'static>(
    task: impl FnOnce() -> Result<T, HttpError> + Send + 'static,
) -> Result<T, HttpError> {
    let panicked = |_| {
        (
            StatusCode::INTERNAL_SERVER_ERROR,
            "handler panicked".to_owned(),
        )
    };
    spawn_blocking(task).await.map_err(panicked)?
}

async fn index(
    State(results): State<Arc<ResultsDir>>,
    Query(filter): Query<Filter>,
) -> Result<Html<String>, HttpError> {
    run_blocking(move || {
        Ok(Html(run_list_page(
            &results.runs(),
            &results.campaigns(),
            &filter,
        )))
    })
    .await
}

async fn compare(
    State(results): State<Arc<ResultsDir>>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Html<String>, HttpError> {
    run_blocking(move || {
        let query = query.into_iter().filter(|(name, _)| name == "run");
        let query: Vec<String> = query.map(|(_, run)| run).collect();
        let [one, other] = query.as_slice() else {
            let why = format!("select exactly two runs to compare, got {}", query.len());
            return Err((StatusCode::BAD_REQUEST, why));
        };
        let [one, other] = [results.run(one)?, results.run(other)?];
        Ok(Html(comparison(&one, &other)))
    })
    .await
}

async fn history(
    State(results): State<Arc<ResultsDir>>,
    UrlPath(name): UrlPath<String>,
) -> Result<Html<String>, HttpError> {
    run_blocking(move || Ok(Html(history_page(&name, &results.history(&name)?)))).await
}

async fn download_archive(
    State(results): State<Arc<ResultsDir>>,
    UrlPath(run): UrlPath<String>,
) -> Result<Response, HttpError> {
    let dir = run_blocking(move || results.run_dir(&run)).await?;
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let disposition = format!("attachment; filename=\"{name}.tar.gz\"");
    let headers = [
        (header::CONTENT_TYPE, "application/gzip".to_owned()),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, archive::of(dir)).into_response())
}

/// Serves the list of a directory inside a run, or else the contents of a file.
async fn file(
    State(results): State<Arc<ResultsDir>>,
    UrlPath(path): UrlPath<String>,
) -> Result<Response, HttpError> {
    let listed = results.clone();
    let name = path.clone();
    if let Some(listing) = run_blocking(move || Ok(listed.listing(&name))).await? {
        return Ok(Html(listing_page(&listing)).into_response());
    }
    let (path, file) = run_blocking(move || results.file(&path)).await?;
    let content_type = match path.extension().and_then(|end| end.to_str()) {
        // Nodes can write to a run's subdirectories. A page there is served as text, so that its
        // scripts do not run.
        Some("html") if !is_below_run(&path) => "text/html; charset=utf-8",
        Some("json") => "application/json",
        _ => "text/plain; charset=utf-8",
    };
    let body: Body = archive::streamed(move |mut out| io::copy(&mut &file, &mut out).map(|_| ()));
    Ok(([(header::CONTENT_TYPE, content_type)], body).into_response())
}
