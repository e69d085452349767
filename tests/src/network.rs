//! A network of its own: each process in a network namespace, all of them on one bridge, any of them cut off from any other
//! in either direction.
//!
//! Everything lives in the test's own namespace, so that nothing outside is touched and nothing is left:
//! a namespace ends with its last process. A word that is not to arrive meets a route that swallows it, so the way from A
//! to B can be cut while the way from B to A is open.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::process::{Signal, signal};
use crate::server::binary;
use crate::shim;

/// Runs a test that changes its network or its mounts.
///
/// # Panics
///
/// If the process is not in the namespaces that `scripts/own-network` makes, since it would change the machine.
pub fn in_own_network(test: impl Future<Output = ()>) {
    assert!(
        std::env::var_os("MUSTER_TEST_NETWORK").is_some(),
        "this test needs its own namespaces: run it with `make`, or under `scripts/own-network`"
    );
    tokio::runtime::Runtime::new().unwrap().block_on(test);
}

/// The bridge, and who is on it. Dropping it kills every process.
pub struct Network {
    hosts: Mutex<BTreeMap<u8, Child>>,
    bad: Option<BadCables>,
}

/// What becomes of the packets between each host and the bridge.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cable {
    /// So many of a hundred are lost.
    pub lost: u8,
    /// So many arrive twice.
    pub repeated: u8,
    /// Each waits up to so many milliseconds, by itself: later ones overtake it.
    pub late_ms: u8,
}

struct BadCables {
    cable: Cable,
    /// One-way delay between regions.
    wan_ms: u8,
    /// Has the program that passes packets on: see `shim/cable.c`.
    directory: tempfile::TempDir,
    /// It runs for each host, and ends with its standard input.
    laid: Mutex<BTreeMap<u8, Child>>,
}

// === impl Network ===

impl Network {
    /// Only inside of [`in_own_network`].
    pub fn start() -> Self {
        Network::over(None)
    }

    fn over(bad: Option<BadCables>) -> Self {
        ip(&["link", "add", "bridge", "type", "bridge"]);
        ip(&["addr", "add", "10.77.0.254/24", "dev", "bridge"]);
        ip(&["link", "set", "bridge", "up"]);
        Network {
            hosts: Mutex::new(BTreeMap::new()),
            bad,
        }
    }

    /// As [`Network::start`], with such a cable to each host.
    pub fn with_cables(cable: Cable) -> Self {
        Network::cabled(cable, 0)
    }

    /// As [`Network::start`], where hosts 10 to 19 are a region, hosts 20 to 29 another one, and so on.
    pub fn with_regions(round_trip_ms: u8) -> Self {
        Network::cabled(Cable::default(), round_trip_ms / 2)
    }

    fn cabled(cable: Cable, wan_ms: u8) -> Self {
        assert!(
            Path::new("/dev/net/tun").exists(),
            "this machine has no /dev/net/tun"
        );
        let directory = tempfile::tempdir().unwrap();
        shim::program("cable", directory.path());
        Network::over(Some(BadCables {
            cable,
            wan_ms,
            directory,
            laid: Mutex::new(BTreeMap::new()),
        }))
    }

    /// The cable to this host is like this from now on. Only in a network [`Network::with_cables`].
    pub fn change_cable(&self, host: u8, cable: Cable) {
        let laid = self.bad.as_ref().unwrap().laid();
        let line = format!("{} {} {}\n", cable.lost, cable.repeated, cable.late_ms);
        let mut input = laid[&host].stdin.as_ref().unwrap();
        input.write_all(line.as_bytes()).unwrap();
    }

    /// Where this host listens.
    pub fn address(host: u8, port: u16) -> SocketAddr {
        (Ipv4Addr::new(10, 77, 0, host), port).into()
    }

    /// Runs `muster` with these arguments and variables as this host, its output in `log`.
    pub fn run(&self, host: u8, args: &[String], env: &[(&str, &OsStr)], log: &Path) {
        let log = File::options().create(true).append(true).open(log).unwrap();
        // It waits for its network, and is the program itself from then on.
        let mut child = Command::new("unshare")
            .args(["--net", "sh", "-c", "read -r _ && exec \"$@\"", "sh"])
            .arg(binary())
            .args(args)
            .env_remove("MUSTER_TOKEN")
            .env_remove("OTEL_EXPORTER_OTLP_ENDPOINT")
            .envs(env.iter().copied())
            .stdin(Stdio::piped())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .process_group(0)
            .spawn()
            .unwrap();
        let process = child.id();
        crate::wait::eventually_blocking(crate::wait::SOON, "a namespace of its own", || {
            let of = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/net"));
            let (own, ours) = (of(&process.to_string()), of("self"));
            crate::wait::holds(own.is_ok() && own.ok() != ours.ok(), "ours")
        });
        let (outer, inner) = (format!("v{host}"), format!("p{host}"));
        match &self.bad {
            Some(bad) => bad.lay(&outer, &inner, host),
            None => ip(&[
                "link", "add", &outer, "type", "veth", "peer", "name", &inner,
            ]),
        }
        // A host that comes back is the same to its neighbours.
        let hardware = format!("02:00:00:00:00:{host:02x}");
        ip(&["link", "set", &inner, "address", &hardware]);
        ip(&["link", "set", &inner, "netns", &process.to_string()]);
        ip(&["link", "set", &outer, "master", "bridge", "up"]);
        let address = format!("10.77.0.{host}/24");
        within(process, &["addr", "add", &address, "dev", &inner]);
        within(process, &["link", "set", &inner, "up"]);
        within(process, &["link", "set", "lo", "up"]);
        let _ = child.stdin.take().unwrap().write_all(b"\n");
        self.hosts().insert(host, child);
    }

    /// SIGKILL; its address is free again afterwards.
    pub fn kill(&self, host: u8) {
        if let Some(mut child) = self.hosts().remove(&host) {
            let _ = child.kill();
            let _ = child.wait();
            // A dead namespace goes when the kernel comes to it.
            let outer = format!("v{host}");
            let _ = Command::new("ip").args(["link", "del", &outer]).output();
            if let Some(bad) = &self.bad {
                bad.cut(host);
            }
        }
    }

    /// Has this host's process ended by itself?
    pub fn has_ended(&self, host: u8) -> bool {
        let mut hosts = self.hosts();
        let child = hosts.get_mut(&host);
        child.is_none_or(|child| matches!(child.try_wait(), Ok(Some(_))))
    }

    /// Nothing that `from` sends arrives at `to` any more.
    pub fn cut(&self, from: u8, to: u8) {
        let process = self.process(from);
        within(
            process,
            &["route", "add", "blackhole", &format!("10.77.0.{to}/32")],
        );
    }

    /// It does again.
    pub fn heal(&self, from: u8, to: u8) {
        let process = self.process(from);
        within(
            process,
            &["route", "del", "blackhole", &format!("10.77.0.{to}/32")],
        );
    }

    /// Drops what `from` sends to one port of `to`, as a firewall would. Connections that `to` opens still work.
    pub fn close_port(&self, from: u8, to: u8, port: u16) {
        // A blackhole would tell the sender at once. Packets that are routed to loopback vanish silently.
        let route = ["route", "replace", "default", "dev", "lo", "table", "100"];
        within(self.process(from), &route);
        self.port_rule("add", from, to, port);
    }

    pub fn open_port(&self, from: u8, to: u8, port: u16) {
        self.port_rule("del", from, to, port);
    }

    fn port_rule(&self, verb: &str, from: u8, to: u8, port: u16) {
        let rule = format!("rule {verb} to 10.77.0.{to} ipproto tcp dport {port} lookup 100");
        within(self.process(from), &Vec::from_iter(rule.split(' ')));
    }

    /// Pulls the plug of this host, or puts it back in.
    pub fn plug(&self, host: u8, state: &str) {
        ip(&["link", "set", &format!("v{host}"), state]);
    }

    fn process(&self, host: u8) -> u32 {
        self.hosts()[&host].id()
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<u8, Child>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for child in self.hosts().values_mut() {
            signal(child.id(), Signal::KILL);
            let _ = child.wait();
        }
    }
}

// === impl BadCables ===

impl BadCables {
    /// Makes both ends.
    fn lay(&self, outer: &str, inner: &str, host: u8) {
        let Cable {
            lost,
            repeated,
            late_ms,
        } = self.cable;
        let how = [host, lost, repeated, late_ms, self.wan_ms].map(|number| number.to_string());
        let mut cable = Command::new(self.directory.path().join("cable"))
            .args([outer, inner])
            .args(how)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut ready = String::new();
        let mut said = BufReader::new(cable.stdout.take().unwrap());
        said.read_line(&mut ready).unwrap();
        assert!(!ready.is_empty(), "no cable to host {host}");
        self.laid().insert(host, cable);
    }

    fn cut(&self, host: u8) {
        if let Some(mut cable) = self.laid().remove(&host) {
            drop(cable.stdin.take());
            let _ = cable.wait();
        }
    }

    fn laid(&self) -> MutexGuard<'_, BTreeMap<u8, Child>> {
        self.laid.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ip(args: &[&str]) {
    run(Command::new("ip").args(args));
}

fn within(process: u32, args: &[&str]) {
    let target = process.to_string();
    run(Command::new("nsenter")
        .args(["--net", "--target", &target, "ip"])
        .args(args));
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}
