//! Tokens, audit and the server itself.

use std::ops::ControlFlow;

use control::typed;
use fleet::governance::actor::{self, Act, Role, is_reserved};
use fleet::governance::grants::{Grant, is_signed_in};
use node::client::{GroupClient, ReadAudit, is_within};
use node::ledger::Replica;
use partition::Partition;
use partition::client::agents::Tallies;
use partition::client::{Info, PartitionClient, Query, StoreError};
use partition::ledger::{act, entry, now_ms, once, put, put_any, table};
use proto::api;
use proto::api::admin_service_server::AdminService;
use proto::store::{self, ActRecord};
use proto::token::{ENROLMENT, OPERATOR, SCOPED_OPERATOR};
use proto::wire::Encoded;
use rand::RngCore;
use tokio::sync::mpsc::Sender;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::cursor::Cursor;
use super::watch::Watch;
use super::{Api, broken, heavy, not_stored};

/// Whoever has not got the answer of a call repeats it within this.
pub(super) const REPEATED_MS: u64 = 600_000;

/// Entries of an export that wait for its reader.
const EXPORTED: usize = 256;

/// Entries of an export that are read from a partition at a time.
const EXPORT_BATCH: usize = 10_000;

/// A new secret: 256 random bits behind a prefix that scanners for leaked secrets can know.
pub fn new_secret() -> String {
    let mut bytes = [0u8; 32];
    rand::rng().fill_bytes(&mut bytes);
    format!("muster_{}", hex::encode(bytes))
}

pub(super) fn token_view(t: &store::Token) -> api::Token {
    let (role, team) = t.role.split_once('@').unwrap_or((&t.role, ""));
    api::Token {
        name: t.name.clone(),
        kind: match t.kind.as_str() {
            SCOPED_OPERATOR => OPERATOR.to_owned(),
            kind => kind.to_owned(),
        },
        labels: t.labels.clone(),
        created_ms: t.created_ms,
        expires_ms: t.expires_ms,
        revoked_ms: t.revoked_ms,
        created_by: t.created_by.clone(),
        role: role.to_owned(),
        team: team.to_owned(),
        rotated_ms: t.rotated_ms,
        overlap_until_ms: t
            .retired
            .iter()
            .map(|old| old.expires_ms)
            .max()
            .filter(|end| t.revoked_ms == 0 && *end > now_ms())
            .unwrap_or(0),
        last_admin: false,
        operator_role: Role::parse(role)
            .map(typed::operator_role)
            .unwrap_or_default()
            .into(),
    }
}

/// The checked `ROLE@TEAM` of a request, if it has one.
fn team_role(request: &api::CreateTokenRequest) -> Result<Option<String>, Status> {
    if request.team_role.is_empty() {
        return Ok(None);
    }
    let grant = request.team_role.parse::<Grant>();
    let grant = grant.map_err(Status::invalid_argument)?;
    match grant.team.is_some() && request.kind == OPERATOR && request.role.is_empty() {
        true => Ok(Some(grant.to_string())),
        false => Err(Status::invalid_argument(
            "team_role is ROLE@TEAM, and replaces the role of an operator token",
        )),
    }
}

pub(super) fn entry_view(group: &str, record: ActRecord) -> api::AuditEntry {
    let act = record.act.unwrap_or_default();
    api::AuditEntry {
        group: group.to_owned(),
        seq: record.seq,
        hash: hex::encode(&record.hash),
        actor: act.actor,
        action: act.action,
        object: act.object,
        detail: act.detail,
        at_ms: act.at_ms,
        prev: String::new(),
    }
}

pub(super) fn check_span(since_ms: u64, until_ms: u64) -> Result<(), Status> {
    if until_ms == 0 || since_ms <= until_ms {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "the time range is empty between since_ms {since_ms} and until_ms {until_ms}: swap them, or leave one out"
    )))
}

/// An entry with the hash of the one before it, so that the chain can be recomputed.
fn exported(group: &str, record: ActRecord) -> api::AuditEntry {
    let prev = hex::encode(&record.prev);
    api::AuditEntry {
        prev,
        ..entry_view(group, record)
    }
}

/// Sends a group's entries of this time, oldest first. Break: nobody listens any more, or the group cannot be read.
fn export(
    ledger: &dyn GroupClient,
    span: &api::ExportAuditRequest,
    send: &Sender<Result<api::AuditEntry, Status>>,
) -> ControlFlow<()> {
    let mut flow = ControlFlow::Continue(());
    let read = ledger.each_audit(&mut |record| {
        let at_ms = record.act.as_ref().map_or(0, |act| act.at_ms);
        if is_within(at_ms, span.since_ms, span.until_ms) {
            let sent = send.blocking_send(Ok(exported(ledger.name(), record)));
            flow = sent.map_or(ControlFlow::Break(()), ControlFlow::Continue);
        }
        flow
    });
    if let Err(error) = read {
        let _ = send.blocking_send(Err(broken(&error)));
        return ControlFlow::Break(());
    }
    flow
}

/// As [`export`], for a partition. One that does not respond is left to the caller's `complete`.
fn export_partition(
    client: PartitionClient<'_>,
    span: &api::ExportAuditRequest,
    send: &Sender<Result<api::AuditEntry, Status>>,
) -> Result<(), Status> {
    let filter = api::ListAuditRequest {
        since_ms: span.since_ms,
        until_ms: span.until_ms,
        ..api::ListAuditRequest::default()
    };
    let mut query = ReadAudit {
        first: 1,
        last: u64::MAX,
        newest_first: false,
        limit: EXPORT_BATCH,
        filter,
        objects: Default::default(),
    };
    loop {
        let Ok(reply) = client.query(&query) else {
            return Ok(());
        };
        let (records, last) = reply?;
        let is_last = records.len() < EXPORT_BATCH;
        query.last = last;
        for record in records {
            query.first = record.seq + 1;
            let sent = send.blocking_send(Ok(exported(&client.name(), record)));
            sent.map_err(|_| Status::cancelled("the client stopped reading"))?;
        }
        if is_last {
            return Ok(());
        }
    }
}

/// Recomputes a partition's audit chain where it is stored.
#[derive(serde::Serialize, serde::Deserialize)]
struct VerifyAudit;

partition::client::register!(VerifyAudit, "verify_audit");

impl Query for VerifyAudit {
    type Reply = Result<Encoded<api::VerifyAuditResponse>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        verified(partition.storage()).map(Encoded)
    }
}

fn verified(ledger: &dyn GroupClient) -> Result<api::VerifyAuditResponse, StoreError> {
    let group = ledger.name().to_owned();
    Ok(match ledger.verify()? {
        Ok(head) => api::VerifyAuditResponse {
            group,
            entries: head.seq,
            head: head.digest.to_hex(),
            intact: true,
            problem: String::new(),
        },
        Err(problem) => api::VerifyAuditResponse {
            group,
            intact: false,
            problem: problem.to_string(),
            ..Default::default()
        },
    })
}

fn group_info(ledger: &dyn GroupClient, agents: u64) -> api::GroupInfo {
    let status = ledger.status();
    api::GroupInfo {
        name: ledger.name().to_owned(),
        term: status.leadership.term,
        applied: status.applied.unwrap_or(0),
        leader: status.leadership.leader == Some(status.node),
        agents,
    }
}

#[tonic::async_trait]
impl AdminService for Api {
    async fn get_caller(
        &self,
        request: Request<api::GetCallerRequest>,
    ) -> Result<Response<api::Caller>, Status> {
        let caller = self.caller(&request)?;
        let roles = caller.grants.iter().map(|grant| grant.role);
        let role = roles.max().unwrap_or(caller.role);
        let grants = typed::PERMISSIONS.map(|(permission, act)| {
            let allowed = caller.grants.iter().any(|grant| grant.may(act));
            let reason = match actor::check(&caller.name, role, act) {
                _ if allowed => String::new(),
                Err(refused) => refused.to_string(),
                Ok(()) => format!("a role that is limited to a team may not {act}"),
            };
            api::caller::Grant {
                permission: permission.into(),
                allowed,
                reason,
            }
        });
        Ok(Response::new(api::Caller {
            role: typed::operator_role(role).into(),
            roles: caller.grants.iter().map(Grant::to_string).collect(),
            name: caller.name,
            grants: grants.into(),
        }))
    }

    async fn enroll(
        &self,
        request: Request<api::EnrollRequest>,
    ) -> Result<Response<api::EnrollResponse>, Status> {
        let caller = self.caller(&request)?;
        let issued = self.issue_credential(&caller.name, request.get_ref());
        issued.await.map(Response::new)
    }

    async fn revoke_credential(
        &self,
        request: Request<api::RevokeCredentialRequest>,
    ) -> Result<Response<api::RevokeCredentialResponse>, Status> {
        let actor = self.actor(&request, Act::ManageTokens)?;
        let revoked = self.revoke_agent_credential(request.get_ref(), &actor);
        revoked.await.map(Response::new)
    }

    async fn create_token(
        &self,
        request: Request<api::CreateTokenRequest>,
    ) -> Result<Response<api::CreateTokenResponse>, Status> {
        let actor = self.actor(&request, Act::ManageTokens)?;
        let request = request.into_inner();
        fleet::family::check_name("token", &request.name)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        if request.kind != "agent" && is_reserved(&request.name) {
            return Err(Status::invalid_argument(format!(
                "token name `{}` is reserved for Muster's own audit events: choose another name",
                request.name
            )));
        }
        let role = match (request.kind.as_str(), request.role.as_str()) {
            ("agent" | ENROLMENT, "") => "",
            ("operator", "" | "viewer") => "viewer",
            ("operator", role @ ("editor" | "approver" | "admin")) => role,
            (kind @ ("agent" | ENROLMENT), _) => {
                return Err(Status::invalid_argument(format!(
                    "{kind} tokens cannot have a role: omit it"
                )));
            }
            ("operator", role) => {
                return Err(Status::invalid_argument(format!(
                    "there is no role `{role}`: use viewer, editor, approver or admin"
                )));
            }
            (kind, _) => {
                return Err(Status::invalid_argument(format!(
                    "there is no token kind `{kind}`: use agent or operator, or enrolment for `muster enroll`"
                )));
            }
        };
        let team_role = team_role(&request)?;
        let role = team_role.as_deref().unwrap_or(role);
        let kind = match request.kind.as_str() {
            OPERATOR if team_role.is_some() || is_signed_in(&actor) => SCOPED_OPERATOR.to_owned(),
            kind => kind.to_owned(),
        };
        let before = self.node.control.read().tokens.get(&request.name).cloned();
        // Whoever repeats a call at once has not got the secret that it made: it is another one from now on.
        let again = |token: &store::Token| {
            let asked = (&request.idempotency_key, &kind, &request.labels);
            !request.idempotency_key.is_empty()
                && (&token.created_once, &token.kind, &token.labels) == asked
                && (token.role.as_str(), &token.created_by) == (role, &actor)
                && now_ms() < token.created_ms + REPEATED_MS
        };
        let version = match before {
            None => 0,
            Some(doc) if doc.value.revoked_ms != 0 || again(&doc.value) => doc.version,
            Some(_) => {
                let text = format!(
                    "token `{}` already exists: revoke it first, or choose another name",
                    request.name
                );
                return Err(Status::already_exists(text));
            }
        };
        let secret = new_secret();
        let token = store::Token {
            name: request.name.clone(),
            secret_hash: proto::token::secret_hash(&secret).to_vec(),
            labels: request.labels,
            kind,
            role: role.to_owned(),
            created_ms: now_ms(),
            expires_ms: if request.expires_in_s == 0 {
                0
            } else {
                now_ms().saturating_add(request.expires_in_s.saturating_mul(1000))
            },
            revoked_ms: 0,
            created_by: actor.clone(),
            created_once: request.idempotency_key,
            ..store::Token::default()
        };
        let detail = format!(
            "kind {}{}",
            request.kind,
            if role.is_empty() {
                String::new()
            } else {
                format!(", role {role}")
            }
        );
        let acts = vec![act(
            &actor,
            "token.create",
            format!("token/{}", token.name),
            detail,
        )];
        let mut writes = vec![put(table::TOKEN, token.name.as_str(), version, &token)];
        if token.kind == ENROLMENT {
            // A new key, so that the credentials of a revoked namesake stay invalid.
            let enrolment = store::Enrolment {
                key: rand::random::<[u8; 32]>().into(),
                revoked: Vec::new(),
            };
            writes.push(put_any(table::ENROLMENT, token.name.as_str(), &enrolment));
        }
        let change = entry(writes, acts);
        self.node
            .control_ledger
            .propose(change)
            .await
            .map_err(|error| not_stored(&error))?;
        Ok(Response::new(api::CreateTokenResponse {
            token: Some(token_view(&token)),
            secret,
        }))
    }

    async fn list_tokens(
        &self,
        request: Request<api::ListTokensRequest>,
    ) -> Result<Response<api::ListTokensResponse>, Status> {
        self.actor(&request, Act::ManageTokens)?;
        let request = request.into_inner();
        let documents = self.node.control.read();
        let (tokens, next_page_token) = Cursor::new(&["tokens"]).page(
            documents.tokens.values(),
            |token| token.value.name.clone(),
            false,
            (request.page_size, &request.page_token),
        )?;
        Ok(Response::new(api::ListTokensResponse {
            tokens: tokens
                .iter()
                .map(|token| token_view(&token.value))
                .collect(),
            next_page_token,
        }))
    }

    async fn rotate_token(
        &self,
        request: Request<api::RotateTokenRequest>,
    ) -> Result<Response<api::RotateTokenResponse>, Status> {
        let actor = self.actor(&request, Act::ManageTokens)?;
        Ok(Response::new(self.rotate(request.get_ref(), &actor).await?))
    }

    async fn revoke_token(
        &self,
        request: Request<api::RevokeTokenRequest>,
    ) -> Result<Response<api::Token>, Status> {
        let actor = self.actor(&request, Act::ManageTokens)?;
        let request = request.into_inner();
        let found = self.node.control.read().tokens.get(&request.name).cloned();
        let found = found.ok_or_else(|| {
            Status::not_found(format!(
                "there is no token `{}`: list them with `muster tokens list`",
                request.name
            ))
        })?;
        if found.value.revoked_ms != 0 {
            return Ok(Response::new(token_view(&found.value)));
        }
        let token = store::Token {
            revoked_ms: now_ms(),
            ..store::Token::clone(&found.value)
        };
        let acts = vec![act(
            &actor,
            "token.revoke",
            format!("token/{}", token.name),
            String::new(),
        )];
        let entry = store::Entry {
            idempotency_key: once("token.revoke", &token.name, &request.idempotency_key),
            ..entry(
                vec![put(
                    table::TOKEN,
                    token.name.as_str(),
                    found.version,
                    &token,
                )],
                acts,
            )
        };
        self.node
            .control_ledger
            .propose(entry)
            .await
            .map_err(|error| not_stored(&error))?;
        Ok(Response::new(api::Token {
            last_admin: token.role == "admin" && !self.node.has_admin(),
            ..token_view(&token)
        }))
    }

    async fn list_audit(
        &self,
        request: Request<api::ListAuditRequest>,
    ) -> Result<Response<api::ListAuditResponse>, Status> {
        self.actor(&request, Act::Read)?;
        Ok(Response::new(heavy::run(|| {
            self.audit_page(request.get_ref())
        })?))
    }

    type WatchAuditStream = Watch<api::AuditEntry>;

    async fn watch_audit(
        &self,
        request: Request<api::WatchAuditRequest>,
    ) -> Result<Response<Self::WatchAuditStream>, Status> {
        self.actor(&request, Act::Read)?;
        Ok(Response::new(self.audit_watch(request.into_inner())?))
    }

    type VerifyAuditStream = ReceiverStream<Result<api::VerifyAuditResponse, Status>>;

    async fn verify_audit(
        &self,
        request: Request<api::VerifyAuditRequest>,
    ) -> Result<Response<Self::VerifyAuditStream>, Status> {
        self.actor(&request, Act::Read)?;
        let (send, receive) = tokio::sync::mpsc::channel(4);
        let node = self.node.clone();
        tokio::task::spawn_blocking(move || {
            let control = std::iter::once(verified(&node.control_ledger));
            // The error for the partitions that do not respond ends the stream, so it comes last.
            let read = node.complete(|| {
                let partitions = node
                    .live_clients()
                    .into_iter()
                    .filter_map(|client| client.query(&VerifyAudit).ok());
                let mut results =
                    control.chain(partitions.map(|result| result.map(|encoded| encoded.0)));
                results.all(|result| send.blocking_send(result.map_err(Status::from)).is_ok())
            });
            if let Err(unreadable) = read {
                let _gone = send.blocking_send(Err(unreadable.into()));
            }
        });
        Ok(Response::new(ReceiverStream::new(receive)))
    }

    async fn server_info(
        &self,
        request: Request<api::ServerInfoRequest>,
    ) -> Result<Response<api::ServerInfoResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let mut info = api::ServerInfoResponse {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        };
        info.groups.push(group_info(&self.node.control_ledger, 0));
        info.epoch = self.node.control.read().epoch().0;
        let read = || {
            let replies = self
                .node
                .gather_each(&Info)
                .into_iter()
                .zip(self.node.gather_each(&Tallies { family: None }));
            for (client, (status, tallies)) in self.node.clients().into_iter().zip(replies) {
                if self.node.layout().is_abandoned(client.index) {
                    continue;
                }
                let mut agents = 0;
                for tally in tallies.into_iter().flatten() {
                    agents += tally.agents;
                    if tally.status.link == store::Link::Connected {
                        info.connected += tally.agents;
                    }
                }
                info.agents += agents;
                let (term, applied) = status.map_or((0, 0), |status| (status.term, status.applied));
                let leader = client
                    .local()
                    .is_some_and(|replica| replica.storage().leads());
                info.groups.push(api::GroupInfo {
                    name: client.name(),
                    term,
                    applied,
                    leader,
                    agents,
                });
            }
            Ok(info)
        };
        heavy::run(|| self.partial(read)).map(Response::new)
    }

    type ExportAuditStream = ReceiverStream<Result<api::AuditEntry, Status>>;

    async fn export_audit(
        &self,
        request: Request<api::ExportAuditRequest>,
    ) -> Result<Response<Self::ExportAuditStream>, Status> {
        self.actor(&request, Act::Read)?;
        let span = request.into_inner();
        check_span(span.since_ms, span.until_ms)?;
        let (send, receive) = tokio::sync::mpsc::channel(EXPORTED);
        let node = self.node.clone();
        tokio::task::spawn_blocking(move || {
            if export(&node.control_ledger, &span, &send).is_break() {
                return;
            }
            let mut exported = Ok(());
            let complete = node.complete(|| {
                let mut clients = node.live_clients().into_iter();
                exported = clients.try_for_each(|client| export_partition(client, &span, &send));
            });
            if let Err(status) = exported.and(complete.map_err(Status::from)) {
                let _gone = send.blocking_send(Err(status));
            }
        });
        Ok(Response::new(ReceiverStream::new(receive)))
    }
}

#[cfg(test)]
mod tests {
    use fleet::audit::{Entry, Head, Record, Verifier, append};
    use fleet::digest::Digest;

    use node::client::is_wanted;

    use super::*;

    fn record(at_ms: u64) -> store::Act {
        store::Act {
            actor: "alice".into(),
            action: "rollout.start".into(),
            object: "rollout/ro-1".into(),
            detail: "12 members".into(),
            at_ms,
        }
    }

    #[test]
    fn a_span_has_both_its_ends_and_an_end_of_zero_is_open() {
        let within = |since, until| [9, 10, 20, 21].map(|at| is_within(at, since, until));
        assert_eq!(within(10, 20), [false, true, true, false]);
        assert_eq!(within(0, 20), [true, true, true, false]);
        assert_eq!(within(10, 0), [false, true, true, true]);
        assert!(check_span(10, 10).is_ok());
        assert!(check_span(11, 10).is_err());
        assert!(check_span(11, 0).is_ok());
    }

    #[test]
    fn a_list_is_narrowed_by_object_action_actor_and_time() {
        let all = api::ListAuditRequest::default();
        let narrow = [
            api::ListAuditRequest {
                object: "rollout/".into(),
                ..all.clone()
            },
            api::ListAuditRequest {
                action: "rollout.".into(),
                ..all.clone()
            },
            api::ListAuditRequest {
                until_ms: 10,
                ..all.clone()
            },
        ];
        assert!(narrow.iter().all(|request| is_wanted(&record(10), request)));
        let other = [
            api::ListAuditRequest {
                action: "offer.".into(),
                ..all.clone()
            },
            api::ListAuditRequest {
                actor: "ali".into(),
                ..all.clone()
            },
            api::ListAuditRequest { until_ms: 9, ..all },
        ];
        assert!(!other.iter().any(|request| is_wanted(&record(10), request)));
    }

    #[test]
    fn an_exported_chain_can_be_recomputed() {
        let mut head = Head::genesis("control");
        let mut verifier = Verifier::after(head);
        for at_ms in [10, 20] {
            let act = record(at_ms);
            let content = Record {
                actor: act.actor.clone(),
                action: act.action.clone(),
                object: act.object.clone(),
                detail: act.detail.clone(),
                at_ms,
            };
            let (next, entry) = append(head, content);
            head = next;
            let stored = ActRecord {
                seq: entry.seq,
                prev: entry.prev.as_bytes().to_vec(),
                hash: entry.digest.as_bytes().to_vec(),
                act: Some(act),
            };
            let told = exported("control", stored);
            let hash = |text: &str| text.parse::<Digest>().unwrap();
            let read = Entry {
                seq: told.seq,
                prev: hash(&told.prev),
                digest: hash(&told.hash),
                record: Record {
                    actor: told.actor,
                    action: told.action,
                    object: told.object,
                    detail: told.detail,
                    at_ms: told.at_ms,
                },
            };
            assert_eq!(verifier.check(&read), Ok(()));
        }
        assert_eq!(verifier.finish(head), Ok(()));
    }
}
