//! The names under which a certificate lists an agent: its host, or its workload. A replaced pod adds no name.

use primitives::selector::Facts;

const DAEMON_SET: &str = "k8s.daemonset.name";
const CRON_JOB: &str = "k8s.cronjob.name";
const WORKLOAD_KEYS: [&str; 4] = [
    "k8s.deployment.name",
    DAEMON_SET,
    "k8s.statefulset.name",
    CRON_JOB,
];

/// The characters of the suffixes that Kubernetes generates.
const GENERATED: &str = "bcdfghjklmnpqrstvwxz2456789";

/// Of one name in one partition. Beyond this, the shortest absence is dropped.
const STAYS_MAX: usize = 32;

/// An absence of up to this length is a restart, or the replacement of a pod.
pub const REPLACEMENT_S: u64 = 60;

/// `CLUSTER/NAMESPACE/WORKLOAD` for a pod, and for a pod of a DaemonSet also `CLUSTER/NODE`. Any other agent has its own name.
pub fn names(agent: &impl Facts, own_name: &str) -> Vec<String> {
    let cluster = agent.get("k8s.cluster.name");
    let node = agent.get("k8s.node.name");
    let pod = agent.get("k8s.pod.name").or(node.map(|_| own_name));

    let reported = WORKLOAD_KEYS.iter().find_map(|key| agent.get(key));
    let Some(workload) = reported.or(pod.map(workload_of)) else {
        return vec![own_name.to_owned()];
    };
    let mut names = vec![path(&[
        cluster,
        agent.get("k8s.namespace.name"),
        Some(workload),
    ])];

    let is_daemon = match reported {
        Some(_) => agent.get(DAEMON_SET).is_some(),
        None => pod.and_then(without_pod_suffix) == Some(workload),
    };
    if is_daemon && node.is_some() {
        names.push(path(&[cluster, node]));
    }
    names
}

/// `CLUSTER/NAMESPACE/WORKLOAD` for a pod of a workload that is meant to keep running. `None` for a Job's pod, and for a host.
pub fn lasting_workload(agent: &impl Facts) -> Option<String> {
    if ["k8s.job.name", CRON_JOB]
        .iter()
        .any(|key| agent.get(key).is_some())
    {
        return None;
    }

    let derived = || {
        let pod = agent.get("k8s.pod.name")?;
        let is_number = |text: &str| text.bytes().all(|it| it.is_ascii_digit());
        match without_pod_suffix(pod) {
            // The pods of a CronJob have its start time where those of a Deployment have a hash.
            Some(owner) => (owner == workload_of(pod) || !is_number(owner.rsplit_once('-')?.1))
                .then(|| workload_of(pod)),
            None => pod
                .rsplit_once('-')
                .filter(|it| is_number(it.1))
                .map(|it| it.0),
        }
    };
    let workload = WORKLOAD_KEYS
        .iter()
        .find_map(|key| agent.get(key))
        .or_else(derived)?;
    Some(path(&[
        agent.get("k8s.cluster.name"),
        agent.get("k8s.namespace.name"),
        Some(workload),
    ]))
}

fn path(parts: &[Option<&str>]) -> String {
    Vec::from_iter(parts.iter().flatten().copied()).join("/")
}

/// The name that a pod of a Deployment or a StatefulSet shares with its replacement, which can run on another node.
pub fn replica_name(agent: &(impl Facts + ?Sized)) -> Option<&str> {
    let get = |key: &str| agent.get(key).filter(|it| !it.is_empty());
    let pod = get("k8s.pod.name");
    if get(DAEMON_SET).is_some() {
        return None;
    }
    if get("k8s.statefulset.name").is_some() {
        return pod;
    }

    // Only the hash of a ReplicaSet tells a Deployment's pod from a DaemonSet's.
    let owner = pod.and_then(without_pod_suffix);
    let derived = pod
        .map(workload_of)
        .filter(|it| owner.is_some_and(|owner| owner != *it));
    get("k8s.deployment.name").or(derived)
}

/// Whether a listed name is the host, workload or pod that a person asks for. The cluster and the namespace may be left out.
pub fn is_named(listed: &str, asked: &str) -> bool {
    let listed = format!("/{}", listed.to_lowercase());
    let asked = asked.trim().to_lowercase();
    let is_workload = listed.matches('/').count() > 1;

    listed.ends_with(&format!("/{asked}"))
        || is_workload && listed.ends_with(&format!("/{}", workload_of(&asked)))
}

/// A pod's name without its generated suffix, and without the hash of its ReplicaSet or the time of its Job.
fn workload_of(pod: &str) -> &str {
    let Some(owner) = without_pod_suffix(pod) else {
        return pod;
    };
    let is_generated = |it: char| GENERATED.contains(it) || it.is_ascii_digit();
    match owner.rsplit_once('-') {
        Some((workload, hash))
            if (8..=10).contains(&hash.len()) && hash.chars().all(is_generated) =>
        {
            workload
        }
        _ => owner,
    }
}

fn without_pod_suffix(pod: &str) -> Option<&str> {
    let (owner, suffix) = pod.rsplit_once('-')?;
    (suffix.len() == 5 && suffix.chars().all(|it| GENERATED.contains(it))).then_some(owner)
}

/// Sorts the times in which a name had an agent, and joins those that are at most `apart_s` apart. Returns whether it had to
/// drop a longer absence.
pub fn join(stays: &mut Vec<[u64; 2]>, apart_s: u64) -> bool {
    stays.sort_unstable();
    stays.dedup_by(|next, earlier| {
        let continues = next[0].saturating_sub(earlier[1]) <= apart_s;
        if continues {
            earlier[1] = earlier[1].max(next[1]);
        }
        continues
    });

    let has_too_many = stays.len() > STAYS_MAX;
    while stays.len() > STAYS_MAX {
        let absence = |at: &usize| stays[*at][0] - stays[at - 1][1];
        let shortest = (1..stays.len()).min_by_key(absence).unwrap_or(1);
        stays[shortest - 1][1] = stays.remove(shortest)[1];
    }
    has_too_many
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Pod(&'static str);

    impl Facts for Pod {
        fn get(&self, key: &str) -> Option<&str> {
            match key {
                "k8s.cluster.name" => Some("eu"),
                "k8s.namespace.name" => Some("otel"),
                "k8s.node.name" => Some("node-1"),
                "k8s.pod.name" => Some(self.0),
                _ => None,
            }
        }
    }

    #[test]
    fn a_pod_is_listed_by_what_outlives_it() {
        for (pod, expected) in [
            ("agent-x7k2p", &["eu/otel/agent", "eu/node-1"][..]),
            ("gateway-7d9c6b5f48-x7k2p", &["eu/otel/gateway"]),
            ("export-29983140-x7k2p", &["eu/otel/export"]),
            ("sampler-0", &["eu/otel/sampler-0"]),
        ] {
            assert_eq!(names(&Pod(pod), pod), expected);
            assert!(is_named(expected[0], pod));
        }
    }

    #[test]
    fn all_pods_of_a_lasting_workload_share_its_name() {
        for (pod, expected) in [
            ("agent-x7k2p", Some("eu/otel/agent")),
            ("gateway-7d9c6b5f48-x7k2p", Some("eu/otel/gateway")),
            ("sampler-12", Some("eu/otel/sampler")),
            ("export-29983140-x7k2p", None),
            ("debug", None),
        ] {
            assert_eq!(lasting_workload(&Pod(pod)).as_deref(), expected, "{pod}");
        }
    }

    #[test]
    fn only_whole_names_are_found() {
        assert!(is_named("web-1", "WEB-1") && is_named("eu/otel/agent", "otel/agent"));
        for (listed, asked) in [
            ("web-11", "web-1"),
            ("old-web-1", "web-1"),
            ("web", "web-24567"),
            ("eu/node-1", "us/node-1"),
        ] {
            assert!(!is_named(listed, asked), "{listed} {asked}");
        }
    }

    #[test]
    fn the_longest_absences_are_kept() {
        let mut stays = vec![[500, 600], [0, 100], [130, 200]];
        assert!(!join(&mut stays, REPLACEMENT_S));
        assert_eq!(stays, [[0, 200], [500, 600]]);

        stays.extend((100..200).map(|at| [at * 200, at * 200 + 100]));
        assert!(join(&mut stays, REPLACEMENT_S));
        assert_eq!((stays.len(), stays[1]), (STAYS_MAX, [500, 600]));
    }
}
