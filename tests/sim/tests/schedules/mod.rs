//! Random schedules of operators' commands and of what happens to hosts, judged by what each collector really ran.
//!
//! A failure prints its seed and its schedule. `MUSTER_SIM_SEED=n` repeats one.

mod catalogue;
mod emergency;
mod findings;
mod history;
mod judge;
mod operations;
mod world;

use std::collections::BTreeSet;

use prost::Message;
use sim::chance::Chance;
use sim::time::wall_ms;

use self::catalogue::{BEFORE, OPERATIONS};
use self::world::{World, run};
use crate::seeds::{number, seeds};

/// The calls that change neither what an agent runs nor what is known about it.
const WITHOUT_EFFECT: &str = "AddWebhook AgentHistory AgentsAt Backup BatchGetAgentUsage CreateToken DeleteExpectation DeletePlan
    DeletePolicy DeleteSource ExplainApply ExplainIncident GroupAgents HoldRepair ImportFamily MaskConfig ParseValues PlanCluster Preview
    RemoveWebhook ReviewContent ReviewRollout RotateSigningKey RunSample ServerInfo SetExpectation SetSource TestWebhook ValidateRevision VerifyAudit";

/// These can. The schedules have no tokens, secrets, tenants, approvals, budgets or regions, and their overlay stays.
const NOT_GENERATED: &str = "AbandonRegion AcceptToken Adopt AnswerCheck ApplyPlan Approve ApproveDeletion ChangeTenant DeleteBudget DeleteOverlay
    Enroll Reject RemoveNode RetireSecret RevokeCredential RevokeToken RotateToken SetSecret";

#[test]
fn the_rules_hold_for_every_statement_whatever_operators_and_hosts_do() {
    let chosen = number("MUSTER_SIM_SEED").map(|it| vec![it]);
    play_all(chosen.unwrap_or_else(|| seeds(8).collect()));
}

/// In the first two, a family leaves the scope just after its pods' goodbyes, and while Muster restarts. In the third, a host
/// reports for a moment between two silences.
#[test]
fn schedules_that_were_once_stated_wrongly_are_stated_rightly() {
    play_all(vec![200_717, 201_571, 201_036]);
}

fn play_all(seeds: Vec<u64>) {
    let mut failures = Vec::new();
    for seed in seeds {
        let played = run(seed, async |world| {
            let result = Box::pin(play(world, seed)).await;
            result.map_err(|why| {
                format!(
                    "{}\nMUSTER_SIM_SEED={seed}: {why}",
                    world.history.log.join("\n")
                )
            })
        });
        failures.extend(played.err());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Every second schedule has only operations after which each config still masks.
async fn play(world: &mut World<'_>, seed: u64) -> Result<(), String> {
    let mut chance = Chance::new(seed);
    for _ in 0..chance.below(4) {
        operations::perform(world, chance.pick(&BEFORE), &mut chance).await;
        world.pass(chance.pick(&[2, 6, 12])).await;
    }
    world.mask("[email]").await?;
    world.pass(70).await;

    let (since_ms, is_harmless) = (wall_ms(), seed.is_multiple_of(2));
    let allowed = catalogue::names(is_harmless);
    for _ in 0..16 {
        operations::perform(world, chance.pick(&allowed), &mut chance).await;
        world.pass(chance.pick(&[2, 2, 6, 12, 40])).await;
    }
    let until_ms = wall_ms();
    // A certificate that is signed soon after its period must be right too, unless it says that it is incomplete.
    let mut statements = Vec::new();
    for seconds in [30, 40, 80] {
        world.pass(seconds).await;
        statements.push(judge::statement(world, since_ms..until_ms));
    }
    let last = statements.pop();
    statements.retain(|it| it.complete_to == it.to);

    judge::rollouts(world)?;
    let mut all = last.iter().chain(&statements);
    all.try_for_each(|it| world.history.judge(it, since_ms..until_ms, is_harmless))
}

#[test]
fn each_call_of_the_api_is_generated_or_known_not_to_be() {
    let files = prost_types::FileDescriptorSet::decode(proto::DESCRIPTORS)
        .unwrap()
        .file;
    let services = files
        .iter()
        .filter(|it| it.package() == "muster.v1")
        .flat_map(|it| &it.service);
    let reads = |name: &&str| {
        ["Get", "List", "Watch", "Export", "Diff", "Render"]
            .iter()
            .any(|it| name.starts_with(it))
    };
    let calls = services.flat_map(|it| &it.method).map(|it| it.name());

    let generated = OPERATIONS.iter().flat_map(|it| it.calls.split_whitespace());
    let others = WITHOUT_EFFECT
        .split_whitespace()
        .chain(NOT_GENERATED.split_whitespace());
    assert_eq!(
        BTreeSet::from_iter(calls.filter(|it| !reads(it))),
        generated.chain(others).collect(),
        "a call that can change what an agent runs needs an entry in OPERATIONS"
    );
}
