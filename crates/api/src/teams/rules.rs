//! For each method, the permission that it needs and what a team's role may do with it.

use control::ops::edits;
use fleet::governance::actor::Act;
use prost::Message;
use proto::api;
use proto::api::get_manifest_request::Object as Manifest;
use tonic::Status;

use super::scope::Scope;

/// Checks an encoded request against the caller's teams, and returns it, narrowed if necessary.
pub(super) type Check = fn(&Scope<'_>, &[u8]) -> Result<Vec<u8>, Status>;

#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// Refused to any role that is limited to a team.
    FleetOnly,
    /// Reads data that all teams share.
    Shared,
    /// Acts on one object, which must belong to the caller's team.
    Object(Check),
    /// Selects agents, and is narrowed to those of the caller's teams.
    Selection(Check),
    /// The handler itself limits the call to `Actor::teams`.
    InHandler,
    /// The handler accepts only enrolment tokens, which have no role.
    Enrolment,
}

impl Rule {
    pub(super) fn check(self) -> Option<Check> {
        match self {
            Rule::Object(check) | Rule::Selection(check) => Some(check),
            _ => None,
        }
    }
}

macro_rules! rule {
    ($rule:ident, $message:ident, |$scope:ident, $request:ident| $check:expr) => {
        Rule::$rule(|$scope, bytes| {
            let mut request = api::$message::decode(bytes)
                .map_err(|error| Status::invalid_argument(error.to_string()))?;
            let $request = &mut request;
            $check?;
            Ok(request.encode_to_vec())
        })
    };
}

/// The rule for a request with a `selector` field.
macro_rules! selects {
    ($message:ident) => {
        rule!(Selection, $message, |s, r| s.narrow(&mut r.selector))
    };
}

/// The rule for a request with `uids` and `selector` fields.
macro_rules! chooses {
    ($message:ident) => {
        rule!(Selection, $message, |s, r| s
            .resolve_targets(&mut r.uids, &mut r.selector))
    };
}

/// The rule for a request in which `$field` names an agent or a rollout.
macro_rules! names {
    ($message:ident, $kind:ident, $field:ident) => {
        rule!(Object, $message, |s, r| s.$kind(&mut r.$field))
    };
}

/// The rule for a request with `family` and `revision` fields.
macro_rules! revision {
    ($message:ident) => {
        rule!(Object, $message, |s, r| s.revision(&r.family, r.revision))
    };
}

/// Returns `None` for an unknown method.
#[rustfmt::skip]
pub(super) fn of(method: &str) -> Option<(Act, Rule)> {
    use Act::*;
    use Rule::{Enrolment, FleetOnly, InHandler, Shared};
    Some(match method {
        "Enroll" => (Read, Enrolment),
        "GetCaller" | "ListPlans" | "GetSigningKey" => (Read, Shared),
        "ListFamilies" | "ListRollouts" | "WatchRollouts" | "ListFreezes" | "ListPins" | "DiffManifests"
        | "ReviewContent" | "WatchEvents" | "GetStatus" | "GetThroughput" => (Read, InHandler),

        "GetFamily" => (Read, rule!(Object, GetFamilyRequest, |s, r| s.revision(&r.name, r.revision))),
        "GetManifest" => (Read, rule!(Object, GetManifestRequest, |s, r| match &r.object {
            Some(Manifest::Family(name)) => s.revision_or(name, r.revision, edits::base),
            // Refused to team roles, because a plan's webhook URLs can hold fleet-wide secrets.
            Some(Manifest::Plan(_)) | None => Err(s.refuse("a plan's manifest")),
            Some(Manifest::Overlay(_) | Manifest::Budget(_)) => Err(s.refuse("this manifest")),
            Some(Manifest::Policy(_)) => Ok(()),
            Some(Manifest::Tenant(name)) => s.tenant(name),
        })),
        "DiffRevisions" => (Read, rule!(Object, DiffRevisionsRequest, |s, r| {
            s.revision(&r.family, r.to).and_then(|()| s.revision(&r.family, r.from))
        })),
        "Preview" => (Read, revision!(PreviewRequest)),
        "GetPreview" => (Read, rule!(Object, GetPreviewRequest, |s, r| s.preview(&r.id))),
        "Apply" | "ExplainApply" | "RunSample" => (Edit, InHandler),
        "ParseValues" => (Edit, Shared),
        "ValidateRevision" => (Edit, revision!(ValidateRevisionRequest)),
        "DeleteFamily" => (Edit, rule!(Object, DeleteFamilyRequest, |s, r| s.removal(&r.name))),
        "DeactivateFamily" => (Edit, rule!(Object, DeactivateFamilyRequest, |s, r| s.removal(&r.name))),

        "GetRollout" => (Read, rule!(Object, GetRolloutRequest, |s, r| s.rollout(&r.id))),
        "WatchRollout" => (Read, rule!(Object, WatchRolloutRequest, |s, r| s.rollout(&r.id))),
        "GetCertificate" => (Read, names!(GetCertificateRequest, completed_rollout, rollout)),
        "ExportCertificate" => (Read, names!(ExportCertificateRequest, completed_rollout, rollout)),
        "StartRollout" => (MoveRollout, rule!(Object, StartRolloutRequest, |s, r| match r.family.is_empty() {
            true => s.preview(&r.preview),
            false => s.revision(&r.family, r.revision),
        })),
        "PauseRollout" | "ResumeRollout" | "HaltRollout" | "RollbackRollout" =>
            (MoveRollout, rule!(Object, RolloutVerb, |s, r| s.rollout(&r.id))),
        "UndoRollout" => (MoveRollout, rule!(Object, UndoRolloutRequest, |s, r| s.rollout(&r.id))),
        "PromoteRollout" => (MoveRollout, rule!(Object, PromoteRolloutRequest, |s, r| s.rollout(&r.id))),
        "AnswerCheck" => (MoveRollout, rule!(Object, AnswerCheckRequest, |s, r| s.rollout(&r.id))),
        "ReviewRollout" => (Approve, rule!(Object, ReviewRolloutRequest, |s, r| s.rollout(&r.id))),

        "Approve" => (Approve, revision!(ApproveRequest)),
        "Reject" => (Approve, revision!(RejectRequest)),
        "ApproveDeletion" => (Approve, rule!(Object, ApproveDeletionRequest, |s, r| s.family(&r.family))),

        "WatchFleet" | "AgentsAt" | "ListCatalog" | "DiffCatalog" | "ServerInfo"
        | "ListAudit" | "WatchAudit" | "VerifyAudit" | "ExportAudit" | "GetCluster" | "PlanCluster"
        | "GetBudget" | "ListSources" | "ListExpectations" | "GetCoverage" | "ListWebhooks"
        | "ListDeliveries" => (Read, FleetOnly),
        "DeletePlan" | "DeleteBudget" | "Adopt" | "SetExpectation" | "DeleteExpectation" | "AddWebhook"
        | "RemoveWebhook" | "TestWebhook" | "AcceptToken" => (Edit, FleetOnly),
        "CreateToken" | "ListTokens" | "RotateToken" | "RevokeToken" | "RevokeCredential" | "SetSource"
        | "DeleteSource" | "RotateSigningKey" => (ManageTokens, FleetOnly),
        "ApplyPlan" | "HoldRepair" | "RemoveNode" | "AbandonRegion" | "Backup" => (ManageCluster, FleetOnly),
        _ => return of_agent_method(method).or_else(|| of_overlay_method(method)).or_else(|| of_freeze_or_pin_method(method)),
    })
}

#[rustfmt::skip]
fn of_freeze_or_pin_method(method: &str) -> Option<(Act, Rule)> {
    use Act::{Freeze, Pin};
    Some(match method {
        "SetFreeze" => (Freeze, rule!(Object, SetFreezeRequest, |s, r| s.new_freeze(r))),
        "EndFreeze" => (Freeze, rule!(Object, EndFreezeRequest, |s, r| s.freeze(&r.name))),
        "SetPin" => (Pin, rule!(Object, SetPinRequest, |s, r| s.new_pin(r))),
        "RemovePin" => (Pin, rule!(Object, RemovePinRequest, |s, r| s.pin(&r.name))),
        _ => return None,
    })
}

fn of_overlay_method(method: &str) -> Option<(Act, Rule)> {
    Some(match method {
        "ListPolicies" => (Act::Read, Rule::Shared),
        "ListOverlays" | "GetOverlay" | "RenderOverlays" | "MaskConfig" => {
            (Act::Read, Rule::InHandler)
        }
        "ListSecrets" | "GetSecret" => (Act::Read, Rule::InHandler),
        "ListTenants" | "GetTenant" | "GetVolume" => (Act::Read, Rule::InHandler),
        "ChangeTenant" => (Act::Edit, Rule::InHandler),
        "SetSecret" | "RetireSecret" => (Act::Edit, Rule::InHandler),
        "GetCompliance" => (Act::Read, selects!(GetComplianceRequest)),
        "GetLeaks" => (Act::Read, selects!(GetLeaksRequest)),
        "ExportPeriodCertificate" => (Act::Read, Rule::FleetOnly),
        "DeleteOverlay" | "DeletePolicy" => (Act::Edit, Rule::FleetOnly),
        "SkipFamilies" | "ExplainIncident" => (Act::MoveRollout, Rule::FleetOnly),
        _ => return None,
    })
}

#[rustfmt::skip]
fn of_agent_method(method: &str) -> Option<(Act, Rule)> {
    use Act::*;
    Some(match method {
        "ListAgents" => (Read, rule!(Selection, ListAgentsRequest, |s, r| s.listed_agents(r))),
        "GetFleetSummary" => (Read, selects!(GetFleetSummaryRequest)),
        "GroupAgents" => (Read, selects!(GroupAgentsRequest)),
        "ListAttributeKeys" => (Read, selects!(ListAttributeKeysRequest)),
        "ListCompletions" => (Read, selects!(ListCompletionsRequest)),
        "ListRecipes" => (Read, Rule::Shared),
        "RenderRecipe" => (Edit, rule!(Selection, RenderRecipeRequest, |s, r| match r.selector.trim().is_empty() && r.family.is_empty() {
            // The handler refuses it. Narrowing would make it select the whole team.
            true => Ok(()),
            false => s.narrow(&mut r.selector),
        })),
        "ListPieces" => (Read, rule!(Object, ListPiecesRequest, |s, r| s.revision_or(&r.family, r.revision, edits::in_force))),
        "RenderRemoval" => (Edit, rule!(Object, RenderRemovalRequest, |s, r| s.revision_or(&r.family, r.revision, edits::in_force))),
        "GetRolloutResult" => (Read, rule!(Object, GetRolloutResultRequest, |s, r| s.rollout(&r.id))),
        "ListErrors" => (Read, selects!(ListErrorsRequest)),
        "ListTopAgents" => (Read, selects!(ListTopAgentsRequest)),
        "GetUpgradeReadiness" => (Read, selects!(GetUpgradeReadinessRequest)),
        "ListStableConfigs" => (ReadSecrets, Rule::FleetOnly),
        "GetFlows" => (Read, selects!(GetFlowsRequest)),
        "GetPipeline" => (Read, rule!(Selection, GetPipelineRequest, |s, r| {
            s.family(&r.family).and_then(|()| s.narrow(&mut r.selector))
        })),
        "ListOutliers" => (Read, selects!(ListOutliersRequest)),
        "ListBacklogs" => (Read, rule!(Selection, ListBacklogsRequest, |s, r| {
            s.agents(&mut r.uids).and_then(|()| s.narrow(&mut r.selector))
        })),
        "BatchGetAgentUsage" => (Read, rule!(Selection, BatchGetAgentUsageRequest, |s, r| s.agents(&mut r.uids))),
        "GetAgent" => (Read, rule!(Object, GetAgentRequest, |s, r| s.explained_agent(r))),
        "AgentHistory" => (Read, names!(AgentHistoryRequest, agent, uid)),
        "GetAgentUsage" => (Read, names!(GetAgentUsageRequest, agent, uid)),
        "ImportFamily" => (Read, rule!(Object, ImportFamilyRequest, |s, r| s.imported_agent(r))),
        "LabelAgents" => (ManageAgents, rule!(Selection, LabelAgentsRequest, |s, r| s.labels(r))),
        "RestartAgents" => (ManageAgents, chooses!(RestartAgentsRequest)),
        "RetryAgents" => (ManageAgents, chooses!(RetryAgentsRequest)),
        "ResolveOwner" => (ManageAgents, chooses!(ResolveOwnerRequest)),
        "ForgetAgent" => (ManageAgents, names!(ForgetAgentRequest, agent, uid)),
        "ForgetAgents" => (ManageAgents, rule!(Selection, ForgetAgentsRequest, |s, r| s.forgotten(r))),
        "StopCollectors" => (StopCollectors, chooses!(StopCollectorsRequest)),
        _ => return None,
    })
}
