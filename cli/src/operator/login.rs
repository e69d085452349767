//! `muster login`, `muster logout` and `muster whoami`.

use proto::api;
use sso::device::Session;
use sso::{HttpClient, SignIn};

use crate::args::Connection;
use crate::exit::{Code, Failure};
use crate::operator::address;
use crate::operator::client::Client;
use crate::operator::output::{Output, talk};
use crate::operator::session::Saved;
use crate::render::text::clean;

fn saved(connection: &Connection) -> Result<Saved, Failure> {
    Saved::of(&connection.server).ok_or_else(|| {
        Failure::usage("there is no directory for the sign-in").hint("set HOME or XDG_CONFIG_HOME")
    })
}

fn failed(error: &sso::Error) -> Failure {
    let code = match error {
        sso::Error::Unavailable(_) => Code::Unreachable,
        sso::Error::Refused(_) => Code::Permission,
    };
    Failure::new(code, format!("cannot sign in: {error}"))
}

async fn settings(connection: &Connection) -> Result<SignIn, Failure> {
    let server = connection.server.trim_end_matches('/');
    let roots = match server.starts_with("https:") {
        true => Some(address::roots(connection.ca_file.as_deref())?),
        false => None,
    };
    let http = HttpClient::new(server, roots.as_ref().map(String::as_bytes));
    let http = http.map_err(|error| Failure::usage(format!("cannot sign in: {error}")))?;
    let found: Result<Option<SignIn>, _> =
        http.get(&format!("{server}{}", sso::SIGN_IN_PATH)).await;
    found.map_err(|error| failed(&error))?.ok_or_else(|| {
        Failure::new(Code::Failed, format!("{server} has no single sign-on"))
            .hint("use --token-file, or start the server with an issuer that has a clientId in --sso-config")
    })
}

/// Saves the session only once the server has accepted it.
pub async fn login(connection: &Connection, out: Output) -> Result<(), Failure> {
    let saved = saved(connection)?;
    let settings = settings(connection).await?;
    let session = Session::sign_in(&settings, |prompt| {
        talk(format_args!(
            "To sign in to {}, open\n  {}\nand confirm the code {}",
            connection.server,
            clean(prompt.url),
            clean(prompt.code)
        ));
    });
    let session = session.await.map_err(|error| failed(&error))?;
    let signed_in = Connection {
        token: Some(session.id_token.clone()),
        token_file: None,
        ..connection.clone()
    };
    let caller = caller(&Client::connect(&signed_in).await?).await?;
    saved.write(&session)?;
    if !session.can_refresh() {
        talk(
            "warning: the provider gave no refresh token, so the sign-in ends when its ID token expires",
        );
    }
    if connection.token.is_some() || connection.token_file.is_some() {
        talk(
            "warning: MUSTER_TOKEN and MUSTER_TOKEN_FILE take precedence over the sign-in; unset them",
        );
    }
    out.show(&caller, |caller, _| {
        format!("signed in as {}", describe(caller))
    })
}

pub async fn logout(connection: &Connection) -> Result<(), Failure> {
    let saved = saved(connection)?;
    if !saved.exists() {
        talk(format_args!("not signed in to {}", connection.server));
        return Ok(());
    }
    let session = saved.read();
    saved.remove()?;
    if let Ok(session) = session
        && let Err(error) = session.revoke().await
    {
        let error = clean(&error.to_string());
        talk(format_args!(
            "warning: the refresh token was deleted but not revoked: {error}"
        ));
    }
    talk(format_args!("signed out of {}", connection.server));
    Ok(())
}

pub async fn whoami(client: &Client, out: Output) -> Result<(), Failure> {
    out.show(&caller(client).await?, |caller, _| describe(caller))
}

async fn caller(client: &Client) -> Result<api::Caller, Failure> {
    let get = async || client.admin().get_caller(api::GetCallerRequest {}).await;
    client.call("identify you", get).await
}

fn describe(caller: &api::Caller) -> String {
    clean(&format!("{} ({})", caller.name, caller.roles.join(", ")))
}
