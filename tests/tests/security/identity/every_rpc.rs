//! Calls every RPC of the descriptors with every role, on the caller's team and on another. A new RPC fails this test
//! until it is listed.

use prost::Message;
use prost_types::{DescriptorProto, FileDescriptorSet};

use super::*;

const ROLES: [&str; 4] = ["viewer", "editor", "approver", "admin"];

/// What a team's role gets.
#[derive(Clone, Copy, PartialEq)]
enum Reach {
    /// Its own objects; naming another team's is denied.
    Own,
    /// A response without the other teams' objects.
    Filtered,
    Nothing,
}

const ALL: &str = "viewer editor approver admin";
const EXPECTED: [(&str, Reach, &str); 13] = [
    (
        ALL,
        Reach::Own,
        "GetAgent AgentHistory GetAgentUsage BatchGetAgentUsage ImportFamily GetFamily GetManifest DiffRevisions Preview \
         GetPreview GetRollout WatchRollout GetCertificate ExportCertificate DiffManifests ListBacklogs GetRolloutResult \
         ListPieces ReviewContent GetPipeline GetThroughput",
    ),
    (
        ALL,
        Reach::Filtered,
        "GetCaller ListAgents GroupAgents ListAttributeKeys ListErrors ListTopAgents ListOutliers ListFamilies ListPlans \
         ListRollouts WatchRollouts ListFreezes ListPins GetSigningKey ListOverlays GetOverlay ListPolicies GetCompliance GetLeaks \
         RenderOverlays MaskConfig ListCompletions GetUpgradeReadiness GetFlows ListRecipes GetFleetSummary GetStatus \
         ListSecrets GetSecret ListTenants GetTenant GetVolume WatchEvents",
    ),
    (
        ALL,
        Reach::Nothing,
        "WatchFleet AgentsAt ListCatalog DiffCatalog ServerInfo ListAudit WatchAudit VerifyAudit \
         ExportAudit GetCluster PlanCluster GetBudget ListSources ListExpectations GetCoverage ListWebhooks ListDeliveries \
         ExportPeriodCertificate",
    ),
    ("editor admin", Reach::Filtered, "ParseValues RenderRecipe"),
    (
        "editor admin",
        Reach::Own,
        "Apply ExplainApply ValidateRevision DeleteFamily DeactivateFamily LabelAgents RestartAgents RetryAgents \
         ResolveOwner ForgetAgent SetPin RemovePin RunSample RenderRemoval",
    ),
    (
        "editor admin",
        Reach::Filtered,
        "ForgetAgents SetSecret RetireSecret ChangeTenant",
    ),
    (
        "editor admin",
        Reach::Nothing,
        "DeletePlan DeleteBudget Adopt SetExpectation DeleteExpectation AddWebhook RemoveWebhook TestWebhook \
         DeleteOverlay DeletePolicy AcceptToken",
    ),
    (
        "editor approver admin",
        Reach::Own,
        "StartRollout PauseRollout ResumeRollout HaltRollout RollbackRollout UndoRollout PromoteRollout AnswerCheck",
    ),
    (
        "approver admin",
        Reach::Own,
        "Approve ApproveDeletion Reject ReviewRollout SetFreeze EndFreeze",
    ),
    (
        "editor approver admin",
        Reach::Nothing,
        "SkipFamilies ListStableConfigs ExplainIncident",
    ),
    ("admin", Reach::Own, "StopCollectors"),
    (
        "admin",
        Reach::Nothing,
        "CreateToken ListTokens RotateToken RevokeToken RevokeCredential SetSource DeleteSource RotateSigningKey \
         ApplyPlan HoldRepair RemoveNode AbandonRegion Backup",
    ),
    ("", Reach::Nothing, "Enroll"),
];

/// `Service/Method` with its request type.
pub fn methods() -> Vec<(String, DescriptorProto)> {
    let mut files = FileDescriptorSet::decode(proto::DESCRIPTORS).unwrap().file;
    files.retain(|file| file.package() == "muster.v1");
    let mut methods = Vec::new();
    for service in files.iter().flat_map(|file| &file.service) {
        for method in &service.method {
            let mut messages = files.iter().flat_map(|file| &file.message_type);
            let input =
                messages.find(|it| method.input_type() == format!(".muster.v1.{}", it.name()));
            let path = format!("{}/{}", service.name(), method.name());
            methods.push((path, input.unwrap().clone()));
        }
    }
    methods
}

/// A request that names the team's objects. Its idempotency key is too long, so a change that is authorised is refused
/// before it can remove what later calls need.
fn request(input: &DescriptorProto, team: &Team, reach: Reach) -> Value {
    let value = |field: &str| match field {
        "idempotency_key" => Some(json!("k".repeat(1_001))),
        "by" if input.name() == "GroupAgentsRequest" => Some(json!("team")),
        _ if reach != Reach::Own => None,
        "name" | "family" | "uid" | "agent" => Some(json!(team.name)),
        "uids" | "families" => Some(json!([team.name])),
        "id" if input.name() == "GetPreviewRequest" => Some(team.preview.clone()),
        "id" | "rollout" => Some(team.rollout.clone()),
        "manifests" => Some(json!([{"yaml": team.manifest}])),
        "manifest" => Some(json!({"yaml": team.manifest})),
        "dry_run" => Some(json!(true)),
        _ => None,
    };
    let fields = input.field.iter();
    let fields = fields.filter_map(|field| Some((field.name(), value(field.name())?)));
    Value::Object(
        fields
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
    )
}

#[tokio::test]
async fn every_rpc_follows_the_role_and_the_team() {
    let (server, admin) = secured();
    let own = Team::new(&admin, server.opamp, "alpha", 1).await;
    let other = Team::new(&admin, server.opamp, "omega", 2).await;
    let callers = ROLES.map(|role| {
        let limited = admin.with_role(&format!("{role}@alpha"));
        (role, admin.with_role(role), limited)
    });
    let enrolling = Caller {
        api: admin.api,
        token: admin.secret(&json!({"name": "hosts", "kind": "enrolment"})),
    };
    let stranger = Caller {
        api: admin.api,
        token: "unknown".to_owned(),
    };
    let mut wrong = Vec::new();
    for (method, input) in methods() {
        let name = method.split_once('/').unwrap().1;
        let mut rows = EXPECTED.into_iter();
        let row = rows.find(|(_, _, names)| names.split(' ').any(|listed| listed == name));
        let (roles, reach, _) = row.unwrap_or_else(|| panic!("add {name} to EXPECTED"));
        let (of_own, of_other) = (request(&input, &own, reach), request(&input, &other, reach));
        let mut expect = |who: &str, caller: &Caller, request: &Value, allowed: bool| {
            let status = caller.call(&method, request).status;
            if (status != 403) != allowed || status == 401 || status == 500 {
                wrong.push(format!("{name} by {who}: {status}"));
            }
        };
        expect("an enrolment token", &enrolling, &of_own, name == "Enroll");
        assert_eq!(stranger.call(&method, &of_own).status, 401, "{name}");
        for (role, unlimited, limited) in &callers {
            let may = roles.split(' ').any(|listed| listed == *role);
            expect(role, unlimited, &of_other, may);
            let reaches = may && reach != Reach::Nothing;
            expect(&format!("{role}@alpha"), limited, &of_own, reaches);
            if reach == Reach::Own {
                expect(&format!("{role}@alpha on omega"), limited, &of_other, false);
            }
            if reaches {
                let text = limited.call(&method, &of_own).text();
                assert!(!text.contains("omega"), "{name} by {role}@alpha: {text}");
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}
