//! The cgroup memory limit of this process, from which caches are sized.

use std::path::Path;

/// cgroup v1 reports "no limit" as a number near `i64::MAX`.
const UNLIMITED: u64 = 1 << 60;

/// In bytes, or none without a limit.
pub fn limit() -> Option<usize> {
    let membership = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    usize::try_from(lowest_limit(&membership, Path::new("/sys/fs/cgroup"))?).ok()
}

/// The size of a cache that may take `1 / divisor` of `limit`, and never more than `default`.
pub fn share(limit: Option<usize>, divisor: usize, default: usize) -> usize {
    limit.map_or(default, |limit| default.min(limit / divisor))
}

/// A parent's limit binds too. A container may have its own cgroup mounted at the root, which is the last ancestor.
fn lowest_limit(membership: &str, mount: &Path) -> Option<u64> {
    let hierarchies = membership.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let path = Path::new(path.trim_start_matches('/'));
        if controllers.is_empty() {
            return Some((mount.to_owned(), path, "memory.max"));
        }
        let has_memory = controllers.split(',').any(|name| name == "memory");
        has_memory.then(|| (mount.join("memory"), path, "memory.limit_in_bytes"))
    });
    hierarchies
        .flat_map(|(root, path, file)| path.ancestors().map(move |at| root.join(at).join(file)))
        .filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse().ok())
        .filter(|bytes| *bytes < UNLIMITED)
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_of(membership: &str, files: &[(&str, &str)]) -> Option<u64> {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = mount.path().join(name);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, format!("{text}\n")).unwrap();
        }
        lowest_limit(membership, mount.path())
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_parents_counts() {
        let service = "0::/system.slice/muster.service\n";
        let files = [
            ("system.slice/muster.service/memory.max", "max"),
            ("system.slice/memory.max", "2048"),
            ("memory.max", "4096"),
            ("user.slice/memory.max", "1"),
        ];
        assert_eq!(limit_of(service, &files), Some(2048));
        assert_eq!(limit_of(service, &files[..1]), None);
        assert_eq!(limit_of("0::/\n", &files), Some(4096));
    }

    #[test]
    fn cgroup_v1_is_read_in_a_container() {
        let container = "4:memory:/docker/abc\n3:cpu,cpuacct:/docker/abc\n0::/\n";
        let file = "memory/memory.limit_in_bytes";
        assert_eq!(limit_of(container, &[(file, "1024")]), Some(1024));
        assert_eq!(limit_of(container, &[(file, "9223372036854771712")]), None);
    }

    #[test]
    fn a_limit_only_shrinks_a_cache() {
        assert_eq!(share(Some(512 << 20), 16, 128 << 20), 32 << 20);
        assert_eq!(share(Some(64 << 30), 16, 128 << 20), 128 << 20);
        assert_eq!(share(None, 16, 128 << 20), 128 << 20);
    }
}
