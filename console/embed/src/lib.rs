//! The web console's files, embedded in the binary, and the routes that serve them.
//!
//! The files hold no data, so they need no token. The console gets everything it shows from the public API.

use std::io::Write;
use std::sync::OnceLock;

use axum::Router;
use axum::extract::Path;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::write::GzEncoder;

/// `index.html` and the files below `/assets/`, by name. Empty in a build without the console.
const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// Each file in gzip, once a browser has asked for it.
static COMPRESSED: [OnceLock<Option<Vec<u8>>>; FILES.len()] =
    [const { OnceLock::new() }; FILES.len()];

/// The console's top-level routes. The browser resolves what is below them.
const SECTIONS: [&str; 24] = [
    "agents",
    "flows",
    "usage",
    "coverage",
    "versions",
    "history",
    "families",
    "overlays",
    "secrets",
    "tenants",
    "compliance",
    "leaks",
    "previews",
    "rollouts",
    "audit",
    "plans",
    "freezes",
    "pins",
    "notifications",
    "tokens",
    "cluster",
    "connect",
    "manual",
    "signin",
];

const INDEX: &str = "index.html";
const NONCE_PLACEHOLDER: &str = "__CSP_NONCE__";

/// The paths of [`router`]. A trailing `*` stands for any rest.
pub fn paths() -> Vec<String> {
    let sections = SECTIONS
        .iter()
        .flat_map(|name| [format!("/{name}"), format!("/{name}/*")]);
    sections
        .chain(["/".to_owned(), "/assets/*".to_owned()])
        .collect()
}

/// Serves the console. `origins` are those of the identity provider, which its pages may call.
pub fn router(origins: impl Fn() -> Vec<String> + Clone + Send + Sync + 'static) -> Router {
    let page = move || page(origins());
    let pages = SECTIONS.iter().flat_map(|name| {
        [
            format!("/{name}"),
            format!("/{name}/"),
            format!("/{name}/{{*rest}}"),
        ]
    });
    pages
        .fold(Router::new(), |router, path| {
            router.route(&path, get(page.clone()))
        })
        .route("/", get(page))
        .route("/assets/{name}", get(asset))
}

fn find(name: &str) -> Option<usize> {
    FILES.iter().position(|(file, _)| *file == name)
}

async fn page(origins: Vec<String>) -> Response {
    let Some(index) = find(INDEX) else {
        let why = "This binary was built without the web console. Install Node.js and build it again without MUSTER_CONSOLE=skip.\n";
        return (StatusCode::NOT_FOUND, why).into_response();
    };
    // The code editor adds style elements, which the nonce allows. Scripts come only from files.
    let nonce = hex::encode(rand::random::<[u8; 16]>());
    let connect = [vec!["'self'".to_owned()], origins].concat().join(" ");
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-{nonce}'; img-src 'self' data:; \
         font-src 'self'; connect-src {connect}; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let html = String::from_utf8_lossy(FILES[index].1).replace(NONCE_PLACEHOLDER, &nonce);
    (headers, Html(html)).into_response()
}

async fn asset(Path(name): Path<String>, request: HeaderMap) -> Response {
    let Some(index) = find(&name).filter(|_| name != INDEX) else {
        return (StatusCode::NOT_FOUND, "no such file: reload the console\n").into_response();
    };
    // Every other file has the hash of its content in its name.
    let caching = match name.as_str() {
        "licenses.txt" => "no-cache",
        _ => "public, max-age=31536000, immutable",
    };
    let headers = [
        (header::CONTENT_TYPE, content_type(&name)),
        (header::CACHE_CONTROL, caching),
        (header::VARY, "accept-encoding"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let bytes = FILES[index].1;
    let compressed =
        accepts_gzip(&request).then(|| COMPRESSED[index].get_or_init(|| gzip(bytes)).as_deref());
    match compressed.flatten() {
        Some(compressed) => {
            (headers, [(header::CONTENT_ENCODING, "gzip")], compressed).into_response()
        }
        None => (headers, bytes).into_response(),
    }
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let accepted = request
        .get(header::ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    accepted.is_some_and(|list| list.split(',').any(|encoding| encoding.trim() == "gzip"))
}

fn gzip(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder
        .write_all(bytes)
        .and_then(|()| encoder.finish())
        .ok()
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("txt") => "text/plain; charset=utf-8",
        Some("woff2") => "font/woff2",
        _ => "application/octet-stream",
    }
}
