//! Performs the operations of a schedule in the simulator.

use control::controller::Verb;
use control::ops::{self, agents, ownership};
use fleet::desired_state::PinTarget;
use fleet::source::Kind;
use proto::api;
use sim::chance::Chance;
use sim::quarter::{LOCAL_PIPELINE, MANIFESTS, OVERLAY, TYPO};
use sim::time::wall_ms;

use super::catalogue::happens_outside_muster;
use super::history::{FAMILIES, FIRST_POD, Link, app};
use super::world::{HOSTS, Operator, World, new_host};

/// Kubernetes replaces one pod after the other.
pub const ROLLING_STEP_S: u64 = 10;

pub const EXPORTED_LOG: &str = "service: {telemetry: {logs: {processors: [{batch: {exporter: {otlp: {endpoint: 'http://vendor.test/v1/logs'}}}}]}}}";

/// A command that Muster refuses is part of the schedule.
pub async fn perform(world: &mut World<'_>, name: &str, chance: &mut Chance) {
    let host = chance.below(HOSTS as u64) as usize;
    let refusal = match happens_outside_muster(name) {
        true => {
            Box::pin(happen(world, name, host)).await;
            None
        }
        false => Box::pin(command(world, name, host, chance)).await.err(),
    };

    let refusal = refusal.map(|it| partition::chain(&it));
    world.history.note(wall_ms(), name, host, refusal);
}

pub async fn steer(world: &World<'_>, id: &str, verb: Verb) -> ops::Result<()> {
    let request = api::RolloutVerb {
        id: id.to_owned(),
        ..Default::default()
    };
    Box::pin(ops::steer(&world.company.cx, verb, &request, &Operator))
        .await
        .map(drop)
}

pub async fn promote(world: &World<'_>, id: &str) -> ops::Result<()> {
    let request = api::PromoteRolloutRequest {
        id: id.to_owned(),
        ..Default::default()
    };
    Box::pin(ops::promote(&world.company.cx, &request, "operator"))
        .await
        .map(drop)
}

pub async fn pin(world: &World<'_>, host: usize, revision: u64) -> ops::Result<()> {
    let request = api::SetPinRequest {
        name: format!("pin-{host}"),
        family: app(host),
        revision,
        reason: "a test".to_owned(),
        until_ms: wall_ms() + 3_600_000,
        ..Default::default()
    };
    let target = PinTarget::Agent(*world.located(host).1.as_bytes());
    ops::pins::set(&world.company.cx, &request, &target, "operator", |_, _| {
        None
    })
    .await
    .map(drop)
}

/// It concerns this host, or its family.
async fn command(
    world: &mut World<'_>,
    name: &str,
    host: usize,
    chance: &mut Chance,
) -> ops::Result<()> {
    let (cx, family) = (&world.company.cx.clone(), app(host));
    let subject = if chance.one_in(4) { OVERLAY } else { &family };
    let revision = chance.between(1, 4);
    let back = api::StartRolloutRequest {
        family: family.clone(),
        back: true,
        plan: "sim".to_owned(),
        ..Default::default()
    };

    match name {
        "release" => world.release(host, "sim").await.map(drop),
        "hold a release" => world.release(host, "held").await.map(drop),
        "release a typo" | "release a debug log" => {
            let edit = |it: String| match name {
                "release a typo" => it.replace(
                    "{endpoint: 'https",
                    &format!("{{{TYPO}: 1, endpoint: 'https"),
                ),
                _ => it.replace(
                    "service: {",
                    "service: {telemetry: {logs: {level: debug}}, ",
                ),
            };
            world.apply_release(host, edit).await?;
            world.start(&family, "sim").await.map(drop)
        }
        "go back" => world
            .start_request(api::StartRolloutRequest { revision, ..back })
            .await
            .map(drop),
        "return to the baseline" => world
            .start_request(api::StartRolloutRequest {
                baseline: true,
                ..back
            })
            .await
            .map(drop),
        "promote" => promote(world, &family).await,
        "pause" => steer(world, subject, Verb::Pause).await,
        "resume" => steer(world, subject, Verb::Resume).await,
        "halt" => steer(world, subject, Verb::Halt).await,
        "roll back" => steer(world, subject, Verb::RollBack).await,
        "undo" => {
            let request = api::UndoRolloutRequest {
                id: family,
                plan: "sim".to_owned(),
                ..Default::default()
            };
            Box::pin(ops::undo(cx, &request, &Operator)).await.map(drop)
        }

        "allow a key" => world
            .start_masking(&format!("[email], allow: {{keys: [key{}]}}", wall_ms()))
            .await
            .map(drop),
        "add a pattern" => world.start_masking("[email, card]").await.map(drop),
        "exclude a family" => {
            world
                .company
                .apply(&MANIFESTS.replace(
                    "spec: {sensitive",
                    &format!("spec: {{exclude: [{family}], sensitive"),
                ))
                .await;
            world.start(OVERLAY, "sim").await.map(drop)
        }
        "skip a family" => {
            let request = api::SkipFamiliesRequest {
                id: OVERLAY.to_owned(),
                families: vec![family],
                reason: "a test".to_owned(),
                ..Default::default()
            };
            ops::overlays::skip(cx, &request, "operator")
                .await
                .map(drop)
        }
        _ => Box::pin(command_of_governance(world, name, host, revision)).await,
    }
}

async fn command_of_governance(
    world: &mut World<'_>,
    name: &str,
    host: usize,
    revision: u64,
) -> ops::Result<()> {
    let (cx, family) = (&world.company.cx.clone(), app(host));
    match name {
        "freeze" => {
            let request = api::SetFreezeRequest {
                name: "peak".to_owned(),
                reason: "a test".to_owned(),
                until_ms: wall_ms() + 30_000,
                ..Default::default()
            };
            ops::freezes::set(cx, &request, "operator").await.map(drop)
        }
        "thaw" => {
            let request = api::EndFreezeRequest {
                name: "peak".to_owned(),
                ..Default::default()
            };
            ops::freezes::end(cx, &request, "operator").await.map(drop)
        }
        "deactivate" => ops::deletion::deactivate(cx, &family, "a test", "", "operator")
            .await
            .map(drop),
        "delete" => {
            ops::deletion::delete(cx, &Kind::Family.named(&family), "a test", "", "operator")
                .await
                .map(drop)
        }
        _ => Box::pin(command_for_agent(world, name, host, revision)).await,
    }
}

async fn command_for_agent(
    world: &mut World<'_>,
    name: &str,
    host: usize,
    revision: u64,
) -> ops::Result<()> {
    let (cx, agent) = (&world.company.cx.clone(), [world.located(host)]);
    match name {
        "pin" => pin(world, host, revision).await?,
        "unpin" => {
            let pinned = world
                .documents()
                .live_pins()
                .next()
                .map(|it| it.value.name.clone());
            let request = api::RemovePinRequest {
                name: pinned.unwrap_or_default(),
                ..Default::default()
            };
            ops::pins::remove(cx, &request, "operator").await?;
        }
        "restart" => _ = agents::restart_now(cx, &agent, "operator", "").await,
        "retry" => _ = agents::retry(cx, &agent, "operator", "").await,
        "stop the collector" | "start the collector" => {
            let request = api::StopCollectorsRequest {
                start: name == "start the collector",
                ..Default::default()
            };
            agents::stop_or_start(cx, &agent, &request, "operator").await;
        }
        "move to another family" => {
            let request = api::LabelAgentsRequest {
                set: [("app".to_owned(), app(host + 1))].into(),
                ..Default::default()
            };
            agents::label(cx, &agent, &request, &Operator, |_, _| None).await?;
            let selected = (&agent[..], ownership::sync(cx).await?);
            agents::resolve(
                cx,
                selected,
                &api::ResolveOwnerRequest::default(),
                &Operator,
                |_, _| None,
            )
            .await?;
        }
        "forget" => agents::forget(cx, agent[0], &Operator, "").await?,
        _ => panic!("there is no operation `{name}`"),
    }
    Ok(())
}

pub async fn happen(world: &mut World<'_>, name: &str, host: usize) {
    let pod = FIRST_POD + host % (HOSTS - FIRST_POD);
    let is_up = world.links[host] == Link::Up;
    match name {
        "reboot" if is_up => {
            world.company.stop(host).await;
            world.company.hosts[host].boot();
        }
        "replace a pod" => replace(world, pod).await,
        "cut a link" if is_up => {
            world.company.hosts[host].is_reachable = false;
            world.links[host] = Link::Cut;
            world.unnoticed.push((world.located(host), wall_ms()));
        }
        "mend a link" => {
            if let Some(cut) = world.links.iter().position(|it| *it == Link::Cut) {
                world.company.hosts[cut].is_reachable = true;
                world.links[cut] = Link::Up;
                let agent = world.located(cut);
                world.unnoticed.retain(|it| it.0 != agent);
            }
        }
        "restart Muster" => {
            world.company.stop_recording().await;
            world.company.start_recording().await;
        }
        "add a local pipeline" => world.company.hosts[host].edit_local_file(LOCAL_PIPELINE),
        "export the log" => world.company.hosts[host].edit_local_file(EXPORTED_LOG),
        "empty the local file" => world.company.hosts[host].edit_local_file("{}"),
        "restore a host" if is_up => {
            world.company.stop(host).await;
            world.company.hosts[host].storage = world.backups[host].clone();
            world.company.hosts[host].boot();
        }
        "roll a chart back" => {
            let pods =
                Vec::from_iter((FIRST_POD..HOSTS).filter(|it| it % FAMILIES == host % FAMILIES));
            for pod in pods
                .iter()
                .copied()
                .filter(|_| pods.iter().all(|it| world.links[*it] == Link::Up))
                .collect::<Vec<_>>()
            {
                world.stop_pod(pod, Link::Unmanaged).await;
                world.pass(ROLLING_STEP_S).await;
            }
        }
        _ => {}
    }
}

/// A workload that runs without Muster is connected again as a whole.
async fn replace(world: &mut World<'_>, pod: usize) {
    let is_unmanaged =
        |it: &usize| it % FAMILIES == pod % FAMILIES && world.links[*it] == Link::Unmanaged;
    let unmanaged = Vec::from_iter((FIRST_POD..HOSTS).filter(is_unmanaged));
    match world.links[pod] {
        Link::Up => world.stop_pod(pod, Link::Off).await,
        Link::Cut if world.unnoticed.iter().any(|it| it.0 == world.located(pod)) => return,
        _ => {}
    }

    for pod in unmanaged.into_iter().chain([pod]) {
        world.company.hosts[pod] = new_host(pod);
        world.links[pod] = Link::Up;
    }
}
