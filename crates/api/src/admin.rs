//! The admin service: tokens, the audit log and information about the server.

mod credentials;
mod rotation;
mod tokens;

use control::typed;
use fleet::governance::actor::{self, Act};
use fleet::governance::grants::Grant;
use node::ledger::Ledger;
use node::ledger::Replica;
use partition::client::Info;
use partition::client::agents::Tallies;
use partition::ledger::Mirror;
use proto::api::admin_service_server::AdminService;
use proto::{api, store};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::cursor::Cursor;
use crate::watch::Watch;
use crate::{Api, Reply, heavy};
pub use tokens::new_secret;
use tokens::token_view;

fn control_group_info(ledger: &Ledger<impl Mirror>) -> api::GroupInfo {
    let status = ledger.group().status();
    api::GroupInfo {
        name: ledger.name().to_owned(),
        term: status.leadership.term,
        applied: status.applied.unwrap_or(0),
        leader: status.leadership.leader == Some(status.node),
        agents: 0,
    }
}

#[tonic::async_trait]
impl AdminService for Api {
    async fn get_caller(&self, request: Request<api::GetCallerRequest>) -> Reply<api::Caller> {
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
                fleet_wide: caller.grants.fleet_role(act).is_some(),
                reason,
            }
        });
        let is_limited = caller.grants.fleet_role(Act::Read).is_none();
        let teams = caller.grants.team_roles(Act::Read).filter(|_| is_limited);
        let teams: fleet::governance::grants::Teams =
            teams.map(|(_, team)| team.to_owned()).collect();
        Ok(Response::new(api::Caller {
            teams: teams.into_iter().collect(),
            role: typed::operator_role(role).into(),
            roles: caller.grants.iter().map(Grant::to_string).collect(),
            name: caller.name,
            grants: grants.into(),
        }))
    }

    async fn enroll(&self, request: Request<api::EnrollRequest>) -> Reply<api::EnrollResponse> {
        let caller = self.caller(&request)?;
        let issued = self.issue_credential(&caller.name, request.get_ref());
        issued.await.map(Response::new)
    }

    async fn revoke_credential(
        &self,
        request: Request<api::RevokeCredentialRequest>,
    ) -> Reply<api::RevokeCredentialResponse> {
        let actor = self.require(&request, Act::ManageTokens)?;
        let revoked = self.revoke_agent_credential(request.get_ref(), &actor);
        revoked.await.map(Response::new)
    }

    async fn create_token(
        &self,
        request: Request<api::CreateTokenRequest>,
    ) -> Reply<api::CreateTokenResponse> {
        let actor = self.require(&request, Act::ManageTokens)?;
        let created = self.issue_token(request.into_inner(), &actor);
        created.await.map(Response::new)
    }

    async fn list_tokens(
        &self,
        request: Request<api::ListTokensRequest>,
    ) -> Reply<api::ListTokensResponse> {
        self.require(&request, Act::ManageTokens)?;
        let request = request.into_inner();
        let documents = self.node.control.read();
        let (tokens, next_page_token) = Cursor::new(&["tokens"]).page(
            documents.tokens.values(),
            |token| token.value.name.clone(),
            false,
            (request.page_size, &request.page_token),
        )?;
        let mut accepted_by = control::ops::tokens::accepted_by(&documents);
        let mut view = |token: &store::Token| api::Token {
            accepted_by: accepted_by.remove(token.name.as_str()).unwrap_or_default(),
            ..token_view(token)
        };
        Ok(Response::new(api::ListTokensResponse {
            tokens: tokens.iter().map(|token| view(&token.value)).collect(),
            next_page_token,
        }))
    }

    async fn rotate_token(
        &self,
        request: Request<api::RotateTokenRequest>,
    ) -> Reply<api::RotateTokenResponse> {
        let actor = self.require(&request, Act::ManageTokens)?;
        Ok(Response::new(self.rotate(request.get_ref(), &actor).await?))
    }

    async fn accept_token(&self, request: Request<api::AcceptTokenRequest>) -> Reply<api::Token> {
        let actor = self.require(&request, Act::Edit)?;
        Ok(Response::new(self.accept(request.get_ref(), &actor).await?))
    }

    async fn revoke_token(&self, request: Request<api::RevokeTokenRequest>) -> Reply<api::Token> {
        let actor = self.require(&request, Act::ManageTokens)?;
        Ok(Response::new(self.revoke(request.get_ref(), &actor).await?))
    }

    async fn list_audit(
        &self,
        request: Request<api::ListAuditRequest>,
    ) -> Reply<api::ListAuditResponse> {
        self.require(&request, Act::Read)?;
        Ok(Response::new(heavy::run(|| {
            self.audit_page(request.get_ref())
        })?))
    }

    type WatchAuditStream = Watch<api::AuditEntry>;

    async fn watch_audit(
        &self,
        request: Request<api::WatchAuditRequest>,
    ) -> Reply<Self::WatchAuditStream> {
        self.require(&request, Act::Read)?;
        Ok(Response::new(self.audit_watch(request.into_inner())?))
    }

    type VerifyAuditStream = ReceiverStream<Result<api::VerifyAuditResponse, Status>>;

    async fn verify_audit(
        &self,
        request: Request<api::VerifyAuditRequest>,
    ) -> Reply<Self::VerifyAuditStream> {
        self.require(&request, Act::Read)?;
        Ok(Response::new(self.audit_verification()))
    }

    async fn server_info(
        &self,
        request: Request<api::ServerInfoRequest>,
    ) -> Reply<api::ServerInfoResponse> {
        self.require(&request, Act::Read)?;
        let mut info = api::ServerInfoResponse {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        };
        info.groups
            .push(control_group_info(&self.node.control_ledger));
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
    ) -> Reply<Self::ExportAuditStream> {
        self.require(&request, Act::Read)?;
        self.audit_export(request.into_inner()).map(Response::new)
    }
}
