//! Identity providers that are down, private or strict about PKCE.

use std::sync::{Arc, Mutex};

use axum::Json;
use axum::http::{HeaderMap, StatusCode, Uri};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use system_tests::server::{free_address, serve_that_refuses};

use super::*;

/// Requires PKCE in the device flow, like Keycloak.
struct Provider {
    url: String,
    key: Ed25519KeyPair,
    /// Responds with 404, like Traefik for a service without endpoints.
    is_down: bool,
    /// The bearer token that every request needs, as at Kubernetes' own issuer.
    reader: Option<String>,
    challenge: String,
}

type Shared = Arc<Mutex<Provider>>;

impl Provider {
    async fn start() -> Shared {
        let random = ring::rand::SystemRandom::new();
        let key = Ed25519KeyPair::generate_pkcs8(&random).unwrap();
        let provider = Arc::new(Mutex::new(Provider {
            url: String::new(),
            key: Ed25519KeyPair::from_pkcs8(key.as_ref()).unwrap(),
            is_down: false,
            reader: None,
            challenge: String::new(),
        }));
        let shared = provider.clone();
        let respond = move |uri: Uri, headers: HeaderMap, form: String| {
            let (status, body) = shared.lock().unwrap().respond(uri.path(), &headers, &form);
            std::future::ready((status, Json(body)))
        };
        let address = serve(axum::Router::new().fallback(respond)).await;
        provider.lock().unwrap().url = format!("http://{address}");
        provider
    }

    fn respond(&mut self, path: &str, headers: &HeaderMap, form: &str) -> (StatusCode, Value) {
        let bearer = headers.get("authorization").map(|it| it.to_str().unwrap());
        let bearer = bearer.and_then(|it| it.strip_prefix("Bearer "));
        if self.is_down {
            return (StatusCode::NOT_FOUND, Value::Null);
        }
        if self.reader.as_deref() != bearer {
            return (StatusCode::FORBIDDEN, Value::Null);
        }
        let field = |name: &str| {
            let mut fields = form.split('&').flat_map(|field| field.split_once('='));
            fields.find(|field| field.0 == name).unwrap_or_default().1
        };
        let proof = ring::digest::digest(&ring::digest::SHA256, field("code_verifier").as_bytes());
        let url = &self.url;
        let body = match path {
            "/.well-known/openid-configuration" => json!({
                "issuer": url,
                "jwks_uri": format!("{url}/keys"),
                "token_endpoint": format!("{url}/token"),
                "device_authorization_endpoint": format!("{url}/device"),
            }),
            "/keys" => {
                let x = BASE64.encode(self.key.public_key());
                json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": x}]})
            }
            "/device" if field("code_challenge_method") == "S256" => {
                self.challenge = field("code_challenge").to_owned();
                json!({"device_code": "d", "user_code": "u", "verification_uri": url, "expires_in": 10})
            }
            "/token" if BASE64.encode(proof) == self.challenge => {
                let token = self.sign(json!({"aud": "muster", "email": "ann@example.com"}));
                json!({"access_token": "a", "token_type": "bearer", "id_token": token})
            }
            _ => return (StatusCode::BAD_REQUEST, json!({"error": "invalid_request"})),
        };
        (StatusCode::OK, body)
    }

    fn sign(&self, mut claims: Value) -> String {
        claims["iss"] = json!(self.url);
        claims["sub"] = json!("deployer");
        claims["groups"] = json!(["staff"]);
        claims["exp"] = json!(std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() + 600);
        let parts = [json!({"alg": "EdDSA"}), claims].map(|part| BASE64.encode(part.to_string()));
        let signed = parts.join(".");
        let signature = BASE64.encode(self.key.sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }
}

/// Writes the file of `--sso-config` and returns that option. `more` replaces or adds keys of the issuer.
fn sso_option(directory: &TempDir, provider: &Shared, more: &[(&str, &str)]) -> String {
    let mut issuer = json!({
        "name": "corp",
        "url": provider.lock().unwrap().url,
        "clientId": "muster",
        "audience": "jobs",
        "roles": [{"group": "staff", "role": "viewer"}],
    });
    for (key, value) in more {
        issuer[*key] = json!(value);
    }
    let path = directory.path().join("sso.json");
    std::fs::write(&path, json!({"issuers": [issuer]}).to_string()).unwrap();
    format!("--sso-config={}", path.display())
}

fn workload(server: &Server, provider: &Shared) -> Cli {
    let token = provider.lock().unwrap().sign(json!({"aud": "jobs"}));
    server.cli().with_token(&token)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_that_responds_with_404_does_not_stop_the_start() {
    let (directory, provider) = (tempfile::tempdir().unwrap(), Provider::start().await);
    provider.lock().unwrap().is_down = true;
    let server = Server::start(&["--require-tokens", &sso_option(&directory, &provider, &[])]);
    assert!(server.log().contains("404"), "{}", server.log());
    admin(&server).ok(&["agents", "list"]);

    provider.lock().unwrap().is_down = false;
    let name = workload(&server, &provider).ok(&["whoami"]);
    assert_eq!(name.trim(), "corp:deployer (viewer)");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_in_an_issuer_stops_the_start() {
    let (directory, provider) = (tempfile::tempdir().unwrap(), Provider::start().await);
    let other_url = format!("{}/", provider.lock().unwrap().url);
    for (setting, why) in [
        (("url", &*other_url), "calls itself"),
        (("tokenFile", "/nonexistent"), "tokenFile /nonexistent"),
    ] {
        let ended = serve_that_refuses(&[
            &format!("--data-dir={}", directory.path().join("data").display()),
            &format!("--opamp-listen={}", free_address()),
            &format!("--api-listen={}", free_address()),
            "--require-tokens",
            &sso_option(&directory, &provider, &[setting]),
        ]);
        assert!(
            ended.code == Some(1) && ended.log.contains(why),
            "{ended:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_issuer_is_read_with_the_current_token_file() {
    let (directory, provider) = (tempfile::tempdir().unwrap(), Provider::start().await);
    let (file, reader) = (directory.path().join("token"), uuid::Uuid::new_v4());
    provider.lock().unwrap().reader = Some(reader.to_string());
    std::fs::write(&file, "expired").unwrap();
    let more = [("tokenFile", file.to_str().unwrap())];
    let server = Server::start(&[
        "--require-tokens",
        &sso_option(&directory, &provider, &more),
    ]);
    let workload = workload(&server, &provider);
    let refused = workload.run(&["whoami"]);
    assert_eq!(refused.code, 6, "{refused:?}");
    assert!(refused.stderr.contains("`tokenFile`"), "{refused:?}");

    std::fs::write(&file, format!("{reader}\n")).unwrap();
    assert_eq!(workload.ok(&["whoami"]).trim(), "corp:deployer (viewer)");
}

#[tokio::test(flavor = "multi_thread")]
async fn login_proves_its_device_code_with_pkce() {
    let (directory, provider) = (tempfile::tempdir().unwrap(), Provider::start().await);
    let server = Server::start(&["--require-tokens", &sso_option(&directory, &provider, &[])]);
    let output = Running::start(&server.api_url(), &[], &["login"]).ended();
    let expected = "signed in as corp:ann@example.com (viewer)";
    assert_eq!(output.stdout.trim(), expected, "{output:?}");

    let cli = server.cli().with_env("MUSTER_SERVER", "");
    let cli = cli.with_env("MUSTER_CONTEXTS_FILE", "");
    let cli = cli.with_env("XDG_CONFIG_HOME", directory.path());
    cli.ok(&["context", "set", "prod", "--server", &server.api_url()]);
    assert_eq!(cli.ok(&["--context=prod", "login"]).trim(), expected);
    cli.ok(&["context", "use", "prod"]);
    assert_eq!(cli.ok(&["whoami"]).trim(), "corp:ann@example.com (viewer)");
    cli.ok(&["logout"]);
    assert_eq!(cli.run(&["whoami"]).code, 6);
}
