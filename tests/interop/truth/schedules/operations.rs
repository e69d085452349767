//! Performs the operations of a schedule with the CLI, and on real processes.

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::json;
use system_tests::cli::Output;

use super::catalogue::happens_outside_muster;
use super::history::{FAMILIES, FIRST_POD, Link, app};
use super::world::{HOSTS, OVERLAY, World};

/// A command that Muster refuses is part of the schedule.
pub fn perform(world: &mut World, name: &str, random: &mut StdRng) {
    let host = *HOSTS.choose(random).unwrap();
    let mut refusal = None;
    if happens_outside_muster(name) {
        happen(world, name, host);
    } else {
        let output = rollout_with_manifest(world, name, host)
            .unwrap_or_else(|| command(world, name, host, random));
        assert!(!output.stderr.contains("Usage:"), "{output:#?}");
        refusal = (output.code != 0).then(|| output.stderr.trim().to_owned());
    }

    world.history.note(world.now_ms(), name, host, refusal);
    println!("{}", world.history.log.last().unwrap());
}

/// `None` for an operation that applies no manifest.
fn rollout_with_manifest(world: &mut World, name: &str, host: usize) -> Option<Output> {
    let (mut config, key) = (world.next_release(), format!("key{}", world.now_ms()));
    Some(match name {
        "release" => world.release(host, &config, "canary"),
        "hold a release" => world.release(host, &config, "held"),
        "release a typo" => {
            config["exporters"]["otlp_http"]["endpiont"] = 1.into();
            world.release(host, &config, "canary")
        }
        "release a debug log" => {
            config["service"]["telemetry"]["logs"]["level"] = "debug".into();
            world.release(host, &config, "canary")
        }

        "allow a key" => {
            world.start_masking(|it| it["sensitive"]["allow"] = json!({"keys": [key]}))
        }
        "add a pattern" => {
            world.start_masking(|it| it["sensitive"]["patterns"] = json!(["email", "card"]))
        }
        "exclude a family" => world.start_masking(|it| it["exclude"] = json!([app(host)])),
        _ => return None,
    })
}

/// It concerns this host, or its family.
fn command(world: &World, name: &str, host: usize, random: &mut StdRng) -> Output {
    let (family, agent) = (app(host), &world.hosts[&host].supervisor.name);
    let subject = if random.random_ratio(1, 4) {
        OVERLAY
    } else {
        &family
    };
    let revision = random.random_range(1..4);
    let run = |line: &str| world.site.cli.run(&Vec::from_iter(line.split(' ')));

    run(&match name {
        "go back" => {
            format!("rollout back {family} {revision} --plan=canary --supersede=restart --yes")
        }
        "return to the baseline" => {
            format!("rollout back {family} --baseline --plan=canary --supersede=restart --yes")
        }
        "undo" => format!("rollout undo {family} --plan=canary --yes"),
        "promote" => format!("rollout promote {family}"),
        "pause" | "resume" | "halt" => format!("rollout {name} {subject} --reason=test"),
        "roll back" => format!("rollout rollback {subject}"),
        "skip a family" => format!("rollout skip {OVERLAY} {family} --reason=test"),

        "freeze" => "freeze set peak --for=30s --reason=test".to_owned(),
        "thaw" => "freeze end peak".to_owned(),
        "deactivate" | "delete" => format!("families {name} {family} --yes"),

        "pin" => format!(
            "pin set pin-{host} --family={family} --agent={agent} --revision={revision} --unmasked --for=1h --reason=test"
        ),
        "unpin" => format!("pin remove pin-{host}"),
        "restart" | "retry" | "forget" => format!("agents {name} {agent} --yes"),
        "stop the collector" => format!("agents stop {agent} --reason=test --yes"),
        "start the collector" => format!("agents start {agent} --yes"),
        "move to another family" => {
            run(&format!(
                "agents label {agent} app={} --yes",
                app(1 - host % FAMILIES)
            ));
            format!("agents owner {agent} --accept --yes")
        }
        _ => panic!("there is no operation `{name}`"),
    })
}

fn happen(world: &mut World, name: &str, number: usize) {
    let pod = FIRST_POD + number % FAMILIES;
    let is_up = |number| world.hosts[&number].state == Link::Up;

    match name {
        "reboot" if is_up(number) => reboot(world, number, |_| {}),
        "restore a host" if is_up(number) => reboot(world, number, |world| {
            for (path, content) in &world.hosts[&number].backup {
                std::fs::write(path, content).unwrap();
            }
        }),
        "add a local pipeline" | "export the log" | "empty the local file" => {
            edit_local_file(world, name, number)
        }

        "replace a pod" => {
            stop(world, pod);
            world.install(pod);
        }
        "roll a chart back" if is_up(pod) => {
            stop(world, pod);
            world.start_unmanaged(pod);
        }

        "cut a link" if is_up(number) => {
            let host = world.host(number);
            host.route.cut();
            host.note_interruption();
            host.state = Link::Cut;
        }
        "mend a link" => {
            if let Some(host) = world.hosts.values_mut().find(|it| it.state == Link::Cut) {
                host.route.connect();
                host.state = Link::Up;
            }
        }
        "restart Muster" => {
            world.site.server.stop();
            world
                .hosts
                .values_mut()
                .for_each(|it| it.note_interruption());
            world.record();
            world.site.server.again();
        }

        "reboot" | "restore a host" | "roll a chart back" | "cut a link" => {}
        _ => panic!("there is no operation `{name}`"),
    }
}

fn edit_local_file(world: &mut World, name: &str, number: usize) {
    let config = match name {
        "add a local pipeline" => json!({
            "receivers": world.next_release()["receivers"],
            "exporters": {"otlp_http/local": world.exporter()},
            "service": {"pipelines": {"logs/local": {"receivers": ["otlp"], "exporters": ["otlp_http/local"]}}},
        }),
        "export the log" => {
            let otlp = json!({"protocol": "http/protobuf", "endpoint": format!("http://{}/v1/logs", world.backend.address)});
            json!({"service": {"telemetry": {"logs": {"processors": [{"batch": {"exporter": {"otlp": otlp}}}]}}}})
        }
        _ => json!({}),
    };

    if world.hosts[&number].state != Link::Unmanaged {
        reboot(world, number, |world| {
            drop(world.write_local_file(number, &config))
        });
    }
}

fn stop(world: &mut World, number: usize) {
    let host = world.host(number);
    match host.unmanaged.take() {
        Some(collector) => collector.stop(),
        None => {
            host.supervisor.terminate();
            host.state = Link::Off;
        }
    }
    world.record();
}

/// A link that is cut stays so.
fn reboot(world: &mut World, number: usize, meanwhile: impl FnOnce(&World)) {
    let state = world.hosts[&number].state;
    stop(world, number);
    meanwhile(world);

    let host = world.host(number);
    host.note_interruption();
    host.supervisor.again();
    host.state = state;
}
