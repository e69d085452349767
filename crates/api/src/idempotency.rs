//! Binds an idempotency key to the first request that uses it.
//!
//! Storage skips a write whose key it has already seen, so a different request with the same key would report success
//! and do nothing. To detect that, a fingerprint of the request is stored under the key before the request runs.

use node::Node;
use node::idempotency::remove;
use partition::ledger::{ProposeError, delete, entry, put, table};
use primitives::digest::Digest;
use prost::Message;
use proto::api;
use proto::store::RequestBinding;
use tonic::{Code, Status};

use super::{check_text_length, storage_error, write_error};

/// A request with an idempotency key.
pub struct KeyedRequest {
    key: String,
    /// The object that the request names. One key may be used for different objects.
    object: String,
    content: Digest,
}

/// Decodes a request. Returns `None` if it has no idempotency key, is a dry run, or is malformed.
pub type Reader = fn(&[u8]) -> Option<KeyedRequest>;

/// The reader for an RPC that takes an idempotency key. `CreateToken` has none because it detects retries itself.
pub fn reader(method: &str) -> Option<Reader> {
    macro_rules! reads {
        ($message:ident $(, $object:ident)? $(; unless $skip:ident)?) => {
            |bytes| {
                let request = api::$message::decode(bytes).ok()?;
                $(if request.$skip { return None; })?
                let object = String::new() $(+ &request.$object.to_string())?;
                KeyedRequest::new(&request, &request.idempotency_key, object)
            }
        };
    }
    Some(match method {
        "Apply" => reads!(ApplyRequest; unless dry_run),
        "PauseRollout" | "ResumeRollout" | "HaltRollout" | "RollbackRollout" => {
            reads!(RolloutVerb, id)
        }
        "LabelAgents" => reads!(LabelAgentsRequest),
        "RestartAgents" => reads!(RestartAgentsRequest),
        "RetryAgents" => reads!(RetryAgentsRequest),
        "ResolveOwner" => reads!(ResolveOwnerRequest),
        "StopCollectors" => reads!(StopCollectorsRequest),
        "ForgetAgents" => reads!(ForgetAgentsRequest),
        "ForgetAgent" => reads!(ForgetAgentRequest, uid),
        "ValidateRevision" => reads!(ValidateRevisionRequest, family),
        "DeletePlan" => reads!(DeletePlanRequest, name),
        "DeleteOverlay" => reads!(DeleteOverlayRequest, name),
        "SetSecret" => reads!(SetSecretRequest, name),
        "RetireSecret" => reads!(RetireSecretRequest, name),
        "DeletePolicy" => reads!(DeletePolicyRequest, name),
        "SkipFamilies" => reads!(SkipFamiliesRequest, id),
        "ExplainIncident" => reads!(ExplainIncidentRequest, id),
        "DeleteBudget" => reads!(DeleteBudgetRequest),
        "SetSource" => reads!(SetSourceRequest, name),
        "DeleteSource" => reads!(DeleteSourceRequest, name),
        "Adopt" => reads!(AdoptRequest, source),
        "DeleteFamily" => reads!(DeleteFamilyRequest, name),
        "DeactivateFamily" => reads!(DeactivateFamilyRequest, name),
        "StartRollout" => reads!(StartRolloutRequest, family),
        "UndoRollout" => reads!(UndoRolloutRequest, id; unless dry_run),
        "PromoteRollout" => reads!(PromoteRolloutRequest, id),
        "AnswerCheck" => reads!(AnswerCheckRequest, id),
        "ReviewRollout" => reads!(ReviewRolloutRequest, id),
        "Approve" => reads!(ApproveRequest, family),
        "ApproveDeletion" => reads!(ApproveDeletionRequest, family),
        "Reject" => reads!(RejectRequest, family),
        "SetFreeze" => reads!(SetFreezeRequest, name),
        "EndFreeze" => reads!(EndFreezeRequest, name),
        "SetPin" => reads!(SetPinRequest, name),
        "RemovePin" => reads!(RemovePinRequest, name),
        "RotateToken" => reads!(RotateTokenRequest, name),
        "RevokeToken" => reads!(RevokeTokenRequest, name),
        "RemoveNode" => reads!(RemoveNodeRequest, node),
        "SetExpectation" => reads!(SetExpectationRequest, name; unless dry_run),
        "DeleteExpectation" => reads!(DeleteExpectationRequest, name),
        "RotateSigningKey" => reads!(RotateSigningKeyRequest),
        "AddWebhook" => reads!(AddWebhookRequest, name),
        "RemoveWebhook" => reads!(RemoveWebhookRequest, name),
        _ => return None,
    })
}

impl KeyedRequest {
    fn new(request: &impl Message, key: &str, object: String) -> Option<Self> {
        (!key.is_empty()).then(|| KeyedRequest {
            key: key.to_owned(),
            object,
            // Hash the re-encoded message, because a client may order map entries differently on a retry.
            content: Digest::of("muster.request.v1", &[&request.encode_to_vec()]),
        })
    }

    /// Binds the key to this request, or fails if it belongs to another request or operator. Returns `None` for a
    /// retry.
    pub async fn bind(
        &self,
        node: &Node,
        method: &str,
        actor: &str,
    ) -> Result<Option<Binding>, Status> {
        check_text_length("idempotency key", &self.key)?;
        let id = Digest::of(
            "muster.request.key.v1",
            &[method, &self.object, &self.key].map(str::as_bytes),
        );
        let fingerprint = Digest::of(
            "muster.request.actor.v1",
            &[actor.as_bytes(), self.content.as_bytes()],
        );
        let binding = RequestBinding {
            fingerprint: fingerprint.as_bytes().to_vec(),
        };
        let ledger = &node.control_ledger;
        let write = put(table::REQUEST, *id.as_bytes(), 0, &binding);
        let conflict = match ledger.propose(entry(vec![write], vec![])).await {
            Ok(version) => return Ok(Some(Binding { id, version })),
            Err(conflict @ ProposeError::Conflict(_)) => conflict,
            Err(error) => return Err(write_error(&error)),
        };
        let found = ledger
            .view()
            .and_then(|view| view.get::<RequestBinding>(table::REQUEST, id.as_bytes()));
        match found.map_err(|error| storage_error(&error))? {
            Some((_, first)) if first == binding => Ok(None),
            Some(_) => Err(Status::failed_precondition(format!(
                "idempotency key `{}` was already used for a different {method} request, or by another operator: nothing was changed; use a new key",
                self.key
            ))),
            None => Err(write_error(&conflict)),
        }
    }
}

/// A binding that the current request created.
pub struct Binding {
    id: Digest,
    version: u64,
}

impl Binding {
    /// Frees the key if the request was refused outright, so that a corrected request can use it.
    pub async fn finish(self, node: &Node, outcome: Code) {
        if matches!(
            outcome,
            Code::InvalidArgument
                | Code::NotFound
                | Code::AlreadyExists
                | Code::PermissionDenied
                | Code::FailedPrecondition
                | Code::ResourceExhausted
        ) {
            let write = delete(table::REQUEST, *self.id.as_bytes(), self.version);
            remove(node, vec![write]).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_key_belongs_to_one_operator_until_it_is_pruned() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let binds = async |key, actor| {
            KeyedRequest::new(&(), key, String::new())
                .unwrap()
                .bind(&node, "Approve", actor)
                .await
                .is_ok()
        };
        assert!(binds("old", "first").await && binds("new", "first").await);
        assert!(!binds("old", "second").await);
        let oldest = node::idempotency::surplus(&node.control_ledger.view().unwrap(), 1).unwrap();
        remove(&node, oldest).await;
        assert!(binds("old", "second").await && !binds("new", "second").await);
        node.stop().await;
    }
}
