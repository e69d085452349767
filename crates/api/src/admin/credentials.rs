//! Issues and revokes per-agent credentials, which derive from an enrolment token.

use partition::client::agents::GetRecord;
use partition::ledger::{act, entry, put, table};
use proto::credential::{self, Credential, REVOKED_MAX};
use proto::{api, store};
use state::control::tokens;
use state::ledger::unchanged;
use tonic::Status;

use crate::errors::no_agent;
use crate::{Api, check_text_length};

impl Api {
    /// `token` is the name of the enrolment token that the caller authenticated with.
    pub(super) async fn issue_credential(
        &self,
        token: &str,
        request: &api::EnrollRequest,
    ) -> Result<api::EnrollResponse, Status> {
        check_text_length("host", &request.host)?;
        let credential = Credential {
            token,
            id: rand::random(),
        };
        let (secret, still_valid) = {
            let documents = self.node.control.read();
            let found = tokens::enrolment(&documents, token).zip(documents.tokens.get(token));
            let (enrolment, stored) = found.ok_or_else(|| {
                Status::permission_denied(format!(
                    "{token} is not an enrolment token: on a server with --require-tokens, create one with `muster \
                     tokens create NAME --kind enrolment`"
                ))
            })?;
            let still_valid = unchanged(table::TOKEN, token, stored.version);
            (credential.secret(&enrolment.value.key), still_valid)
        };
        let masked = match &request.mask {
            Some(config) => Some(self.masked(config).await?),
            None => None,
        };

        let object = format!("credential/{}", credential.name());
        let detail = format!("host {:?}", request.host);
        let event = act(token, "credential.issue", object, detail);
        self.commit_audited(String::new(), vec![still_valid], event)
            .await?;
        Ok(api::EnrollResponse {
            credential: credential.name(),
            secret,
            masked,
        })
    }

    pub(super) async fn revoke_agent_credential(
        &self,
        request: &api::RevokeCredentialRequest,
        actor: &str,
    ) -> Result<api::RevokeCredentialResponse, Status> {
        let name = match (request.credential.as_str(), request.agent.as_str()) {
            (name, "") if !name.is_empty() => name.to_owned(),
            ("", agent) if !agent.is_empty() => self.credential_of(agent)?,
            _ => {
                let why = "give either an agent or a credential";
                return Err(Status::invalid_argument(why));
            }
        };
        let credential = Credential::named(&name).ok_or_else(|| {
            Status::invalid_argument(format!(
                "`{name}` is not a credential: use TOKEN/ID, as `muster agents get` shows it"
            ))
        })?;
        let revoked = self.update_control("", |documents| {
            let token = credential.token;
            let found = tokens::enrolment(documents, token).ok_or_else(|| {
                Status::not_found(format!(
                    "there is no enrolment token `{token}`, or it was revoked with all its credentials"
                ))
            })?;
            if credential.is_in(&found.value.revoked) {
                return Ok((None, ()));
            }
            let lists = tokens::enrolments(documents).map(|(_, it)| &it.value.revoked);
            if lists.map(|list| credential::count(list)).sum::<usize>() >= REVOKED_MAX {
                return Err(Status::resource_exhausted(format!(
                    "{REVOKED_MAX} credentials are revoked, which is the limit: move hosts to a new enrolment token \
                     and revoke the old one, which frees its entries"
                )));
            }
            let next = store::Enrolment {
                key: found.value.key.clone(),
                revoked: credential.added_to(&found.value.revoked),
            };
            let write = put(table::ENROLMENT, token, found.version, &next);
            let object = format!("credential/{}", credential.name());
            let event = act(actor, "credential.revoke", object, String::new());
            Ok((Some(entry(vec![write], vec![event])), ()))
        });
        revoked.await?;
        Ok(api::RevokeCredentialResponse {
            credential: credential.name(),
        })
    }

    fn credential_of(&self, agent: &str) -> Result<String, Status> {
        let (partition, uid) = self.find(agent)?;
        let stored = self.node.client(partition).query(&GetRecord(uid))??;
        let (_, record) = stored.ok_or_else(|| no_agent(uid))?;
        match Credential::named(&record.token) {
            Some(_) => Ok(record.token),
            None => Err(Status::failed_precondition(format!(
                "agent {uid} has no credential of its own: rotate or revoke the token that it shares"
            ))),
        }
    }
}
