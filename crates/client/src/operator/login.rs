//! `muster login`, `muster logout` and `muster whoami`.

use std::time::Duration;

use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use proto::api;
use sso::SignIn;
use sso::device::Session;
use tower::ServiceExt;

use crate::connection::Connection;
use crate::contexts;
use crate::exit::{Code, Failure};
use crate::operator::address;
use crate::operator::client::{Admin, Client};
use crate::operator::diagnose::unreachable;
use crate::operator::session::Saved;
use crate::output::{Output, notice};
use crate::render::text::clean;

const SETTINGS_TIMEOUT: Duration = Duration::from_secs(10);
const SETTINGS_BYTES_MAX: usize = 1 << 20;

fn saved(connection: &Connection) -> Result<Saved, Failure> {
    Saved::of(connection.server()).ok_or_else(|| {
        Failure::usage("there is no directory for the sign-in").hint("set HOME or XDG_CONFIG_HOME")
    })
}

fn failed(error: &sso::Error) -> Failure {
    let code = match error {
        sso::Error::Unavailable(_) | sso::Error::Forbidden(_) => Code::Unreachable,
        sso::Error::Refused(_) => Code::Permission,
    };
    Failure::new(code, format!("cannot sign in: {error}"))
}

/// Fetches the server's sign-in settings over the same kind of connection as an RPC, so that the same proxies work.
async fn settings(connection: &Connection) -> Result<SignIn, Failure> {
    let server = connection.server().trim_end_matches('/');
    let endpoint = address::endpoint(connection)?;
    if endpoint.uri().scheme_str() == Some("http") && !address::is_loopback(endpoint.uri()) {
        return Err(Failure::usage(format!(
            "cannot sign in: `{server}` must use https, unless it is on loopback"
        )));
    }
    let channel = endpoint.connect().await;
    let channel = channel.map_err(|error| unreachable(server, &error))?;
    let fetch = async {
        let request = Request::get(sso::SIGN_IN_PATH).body(tonic::body::Body::empty())?;
        let response = channel.oneshot(request).await?;
        let status = response.status();
        anyhow::ensure!(status == StatusCode::OK, "it responded with {status}");
        let body = Limited::new(response.into_body(), SETTINGS_BYTES_MAX);
        let body = body
            .collect()
            .await
            .map_err(anyhow::Error::from_boxed)?
            .to_bytes();
        anyhow::Ok(serde_json::from_slice::<Option<SignIn>>(&body)?)
    };
    let found = tokio::time::timeout(SETTINGS_TIMEOUT, fetch).await;
    let found = found
        .unwrap_or_else(|late| Err(late.into()))
        .map_err(|error| {
            let why = clean(&format!("{error:#}"));
            let what = format!("cannot read the sign-in settings of {server}: {why}");
            Failure::new(Code::Unreachable, what)
                .hint("check that --server is Muster's operator API, by default port 4321")
        })?;
    found.ok_or_else(|| {
        Failure::new(Code::Failed, format!("{server} has no single sign-on"))
            .hint("use --token-file, or start the server with an issuer that has a clientId in --sso-config")
    })
}

/// Saves the session only once the server has accepted it.
pub async fn login(given: &Connection, out: Output) -> Result<(), Failure> {
    let connection = &contexts::resolve(given)?;
    let saved = saved(connection)?;
    let settings = settings(connection).await?;
    let session = Session::sign_in(&settings, |prompt| {
        notice(format_args!(
            "To sign in to {}, open\n  {}\nand confirm the code {}",
            connection.server(),
            clean(prompt.url),
            clean(prompt.code)
        ));
    });
    let session = session.await.map_err(|error| failed(&error))?;
    let signed_in = Connection {
        token: Some(session.id_token.clone()),
        token_file: None,
        token_command: None,
        ..connection.clone()
    };
    let caller = caller(&Client::connect(&signed_in).await?).await?;
    saved.write(&session)?;
    if !session.can_refresh() {
        notice(
            "warning: the provider gave no refresh token, so the sign-in ends when its ID token expires",
        );
    }
    if given.has_token() {
        notice(
            "warning: MUSTER_TOKEN, MUSTER_TOKEN_FILE and MUSTER_TOKEN_COMMAND take precedence over the sign-in; unset them",
        );
    } else if connection.has_token() {
        notice(
            "warning: the context's token takes precedence over the sign-in; run `muster context set` without one",
        );
    }
    out.show(&caller, |caller, _| {
        format!("signed in as {}", describe(caller))
    })
}

pub async fn logout(given: &Connection) -> Result<(), Failure> {
    let connection = &contexts::resolve(given)?;
    let saved = saved(connection)?;
    if !saved.exists() {
        notice(format_args!("not signed in to {}", connection.server()));
        return Ok(());
    }
    let session = saved.read();
    saved.remove()?;
    if let Ok(session) = session
        && let Err(error) = session.revoke().await
    {
        let error = clean(&error.to_string());
        notice(format_args!(
            "warning: the refresh token was deleted but not revoked: {error}"
        ));
    }
    notice(format_args!("signed out of {}", connection.server()));
    Ok(())
}

pub async fn whoami(client: &Client, out: Output) -> Result<(), Failure> {
    out.show(&caller(client).await?, |caller, _| describe(caller))
}

pub async fn caller(client: &Client) -> Result<api::Caller, Failure> {
    let request = api::GetCallerRequest {};
    client
        .call("identify you", Admin::get_caller, &request)
        .await
}

fn describe(caller: &api::Caller) -> String {
    clean(&format!("{} ({})", caller.name, caller.roles.join(", ")))
}
