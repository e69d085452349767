//! Who may speak, by the tokens that the control group keeps.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use api::admin::new_secret;
use api::{Actor, Role as Allowed};
use axum::extract::{Request, State};
use gateway::{Access, Denied, Operator, Role};
use node::Node;
use partition::ledger::{act, entry, now_ms, put, table};
use proto::credential::is_credential;
use proto::store;
use proto::token::secret_hash;

/// Name of the token that is made at the first start with --require-tokens.
const FIRST: &str = "first-admin";

const NAMED_TOKENS_MAX: usize = 20;

/// Tokens of the control group.
#[derive(Clone)]
pub struct Tokens {
    node: Arc<Node>,
    required: bool,
}

impl Tokens {
    /// `required`: nobody speaks without one.
    pub fn new(node: Arc<Node>, required: bool) -> Self {
        Tokens { node, required }
    }

    fn find(&self, bearer: &str) -> Option<Arc<store::Token>> {
        let hash = secret_hash(bearer);
        let documents = self.node.control.read();
        // The hash of a secret is no secret to the one who knows the secret; comparing it leaks nothing of another.
        documents.token_index.find(&hash, now_ms()).cloned()
    }
}

impl Access for Tokens {
    fn agent(&self, bearer: Option<&str>) -> Result<String, Denied> {
        match bearer {
            Some(bearer) if is_credential(bearer) => {
                self.node.agent_credential(bearer).ok_or(Denied)
            }
            Some(bearer) => self
                .find(bearer)
                .filter(|token| token.kind == "agent")
                .map(|t| t.name.clone())
                .ok_or(Denied),
            None if self.required => Err(Denied),
            None => Ok(String::new()),
        }
    }

    fn operator(&self, bearer: Option<&str>) -> Result<Operator, Denied> {
        let token = bearer.and_then(|bearer| self.find(bearer)).ok_or(Denied)?;
        Operator::of_token(&token.name, &token.kind, &token.role)
    }

    fn tokens_required(&self) -> bool {
        self.required
    }

    fn denied(&self, listener: &'static str, peer: std::net::IpAddr) {
        self.node
            .audit_unauthenticated(listener, &peer.to_string(), 1);
    }

    fn misused(&self, listener: &'static str, peer: std::net::IpAddr, cause: &'static str) {
        self.node.audit_refused_tokens(&proto::edge::Denials {
            listener: listener.to_owned(),
            peer: peer.to_string(),
            count: 1,
            cause: cause.to_owned(),
        });
    }
}

/// Tells the services who calls, in their words.
pub async fn name_actor(State(node): State<Arc<Node>>, mut request: Request) -> Request {
    if let Some(operator) = request.extensions().get::<Operator>().cloned() {
        let role = match operator.role {
            Role::Viewer => Allowed::Viewer,
            Role::Editor => Allowed::Editor,
            Role::Approver => Allowed::Approver,
            Role::Admin => Allowed::Admin,
        };
        let actor = match &operator.grants {
            Some(grants) => node.admit_granted(operator.name, grants),
            None => Some(Actor::new(operator.name, role)),
        };
        if let Some(actor) = actor {
            request.extensions_mut().insert(actor);
        }
    }
    request
}

/// Names the tokens that any local user may have made, since they outlast `--require-tokens`.
pub fn warn_of_unauthenticated_tokens(node: &Node) {
    let mut names = node.unauthenticated_tokens();
    let count = names.len();
    names.truncate(NAMED_TOKENS_MAX);

    if count > 0 {
        tracing::warn!(
            count,
            tokens = names.join(", "),
            "callers without a token have issued these tokens: revoke any that you do not know; `muster tokens list` shows all"
        );
    }
}

/// Makes the first admin token unless an authenticated caller has issued a valid one, and writes its secret where only the owner can read it,
/// unless the secret is `supplied`.
pub async fn first_admin(
    node: &Arc<Node>,
    data_dir: &Path,
    supplied: Option<&str>,
) -> anyhow::Result<()> {
    let version = node
        .control
        .read()
        .tokens
        .get(FIRST)
        .map_or(0, |t| t.version);
    if node.has_authenticated_admin() {
        return Ok(());
    }
    let path = data_dir.join("admin.token");
    // Only once: a secret that was revoked or rotated away must not come back with a restart.
    let supplied = supplied.filter(|_| version == 0);
    let secret = match supplied {
        Some(secret) => secret.to_owned(),
        None => write_secret(&path)?,
    };
    let token = store::Token {
        name: FIRST.to_owned(),
        secret_hash: secret_hash(&secret).to_vec(),
        kind: "operator".to_owned(),
        role: "admin".to_owned(),
        created_ms: now_ms(),
        created_by: "muster serve".to_owned(),
        ..store::Token::default()
    };
    let acts = vec![act(
        "muster serve",
        "token.create",
        format!("token/{FIRST}"),
        "first admin".to_owned(),
    )];
    node.control_ledger
        .propose(entry(vec![put(table::TOKEN, FIRST, version, &token)], acts))
        .await?;
    if supplied.is_some() {
        tracing::info!("the first admin token was created from --admin-token-file");
    } else {
        tracing::info!(file = %path.display(), "the first admin token was written; use it with --token-file");
    }
    Ok(())
}

fn write_secret(path: &Path) -> anyhow::Result<String> {
    let secret = new_secret();
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options
        .open(path)
        .with_context(|| format!("cannot write {}", path.display()))?;
    writeln!(file, "{secret}")
        .and_then(|()| file.sync_all())
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(secret)
}
