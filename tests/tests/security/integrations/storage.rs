//! S3-compatible storage that lacks parts of the API.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::http::{Method, StatusCode, Uri};

use super::*;

const OLD: &str = "muster-20010101T000000Z.bak";

#[tokio::test(flavor = "multi_thread")]
async fn old_backups_are_deleted_without_bulk_delete() {
    let deleted = Arc::new(Mutex::new(Vec::new()));
    let log = deleted.clone();
    let respond = move |method: Method, uri: Uri, _body: Bytes| {
        let listing = format!(
            "<ListBucketResult><Contents><Key>{OLD}</Key><Size>1</Size>\
             <LastModified>2001-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>"
        );
        let (status, body) = match method.as_str() {
            "HEAD" => (StatusCode::NOT_FOUND, String::new()),
            "PUT" => (StatusCode::OK, String::new()),
            "GET" => (StatusCode::OK, listing),
            "DELETE" => {
                log.lock().unwrap().push(uri.path().to_owned());
                (StatusCode::NO_CONTENT, String::new())
            }
            _ => (StatusCode::BAD_REQUEST, String::new()),
        };
        std::future::ready((status, [("etag", "\"1\"")], body))
    };
    let storage = serve(axum::Router::new().fallback(respond)).await;
    let server = Server::start(&[]);
    let key = uuid::Uuid::new_v4().to_string();
    let environment = [
        ("AWS_ENDPOINT_URL", &*format!("http://{storage}")),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", &key),
        ("AWS_SECRET_ACCESS_KEY", &key),
    ];
    let args = ["backup", "s3://backups/", "--keep=1"];
    let output = Running::start(&server.api_url(), &environment, &args).ended();
    assert_eq!(output.code, 0, "{output:?}");
    assert_eq!(*deleted.lock().unwrap(), [format!("/backups/{OLD}")]);
}
