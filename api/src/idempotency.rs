//! Binds an idempotency key to the first request that uses it.
//!
//! The ledger skips an entry whose key it has seen, so another request with the same key would report success and do
//! nothing. The binding is an ordinary document, stored before the request runs.

use fleet::digest::Digest;
use node::Node;
use node::idempotency::remove;
use partition::ledger::{ProposeError, delete, entry, put, table};
use prost::Message;
use proto::api;
use proto::store::RequestBinding;
use tonic::{Code, Status};

use super::{broken, not_stored, short};

/// A request with an idempotency key.
pub struct Keyed {
    key: String,
    /// The object that the request names. One key may be used for different objects.
    object: String,
    content: Digest,
}

/// Reads a request message. None: it has no key, changes nothing, or does not decode.
pub type Reader = fn(&[u8]) -> Option<Keyed>;

/// The reader for a method that takes a key. `CreateToken` has none because it compares requests itself.
pub fn reader(method: &str) -> Option<Reader> {
    macro_rules! reads {
        ($message:ident $(, $object:ident)?) => {
            |bytes| {
                let request = api::$message::decode(bytes).ok()?;
                let object = String::new() $(+ &request.$object.to_string())?;
                Keyed::new(&request, &request.idempotency_key, object)
            }
        };
    }
    Some(match method {
        "Apply" => |bytes| {
            let request = api::ApplyRequest::decode(bytes)
                .ok()
                .filter(|request| !request.dry_run)?;
            Keyed::new(&request, &request.idempotency_key, String::new())
        },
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
        "DeleteBudget" => reads!(DeleteBudgetRequest),
        "SetSource" => reads!(SetSourceRequest, name),
        "DeleteSource" => reads!(DeleteSourceRequest, name),
        "Adopt" => reads!(AdoptRequest, source),
        "DeleteFamily" => reads!(DeleteFamilyRequest, name),
        "DeactivateFamily" => reads!(DeactivateFamilyRequest, name),
        "StartRollout" => reads!(StartRolloutRequest, family),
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
        "SetExpectation" => |bytes| {
            let request = api::SetExpectationRequest::decode(bytes)
                .ok()
                .filter(|request| !request.dry_run)?;
            Keyed::new(&request, &request.idempotency_key, request.name.clone())
        },
        "DeleteExpectation" => reads!(DeleteExpectationRequest, name),
        "RotateSigningKey" => reads!(RotateSigningKeyRequest),
        "AddWebhook" => reads!(AddWebhookRequest, name),
        "RemoveWebhook" => reads!(RemoveWebhookRequest, name),
        _ => return None,
    })
}

impl Keyed {
    fn new(request: &impl Message, key: &str, object: String) -> Option<Self> {
        (!key.is_empty()).then(|| Keyed {
            key: key.to_owned(),
            object,
            // Encoded again because clients may order map entries differently on a retry.
            content: Digest::of("muster.request.v1", &[&request.encode_to_vec()]),
        })
    }

    /// Binds the key, or fails if it belongs to another request or operator. None: this is a retry.
    pub async fn bind(
        &self,
        node: &Node,
        method: &str,
        actor: &str,
    ) -> Result<Option<Binding>, Status> {
        short("idempotency key", &self.key)?;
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
        let conflict = match ledger
            .propose(entry(
                vec![put(table::REQUEST, *id.as_bytes(), 0, &binding)],
                vec![],
            ))
            .await
        {
            Ok(version) => return Ok(Some(Binding { id, version })),
            Err(conflict @ ProposeError::Conflict(_)) => conflict,
            Err(error) => return Err(not_stored(&error)),
        };
        let found = ledger
            .view()
            .and_then(|view| view.get::<RequestBinding>(table::REQUEST, id.as_bytes()));
        match found.map_err(|error| broken(&error))? {
            Some((_, first)) if first == binding => Ok(None),
            Some(_) => Err(Status::failed_precondition(format!(
                "idempotency key `{}` was already used for a different {method} request, or by another operator: nothing was changed; use a new key",
                self.key
            ))),
            None => Err(not_stored(&conflict)),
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
            remove(
                node,
                vec![delete(table::REQUEST, *self.id.as_bytes(), self.version)],
            )
            .await;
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
            Keyed::new(&(), key, String::new())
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
