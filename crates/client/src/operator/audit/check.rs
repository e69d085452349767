//! `muster audit check`: verifies the hash chains of an exported audit log without a server. Each Raft group has one chain.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;

use fleet::audit::{Entry, Head, Record, Verifier};
use itertools::Itertools;
use primitives::digest::Digest;
use serde::Deserialize;

use crate::exit::{Code, Failure};
use crate::output::Output;
use crate::render::audit as render;
use crate::render::audit::Chain;
use crate::render::text::clean;

/// Bounds memory use on a file that is not an export. Real entries are far smaller.
const LINE_BYTES_MAX: u64 = 4 << 20;

/// `files` are consecutive exports, oldest first.
pub fn run(files: &[PathBuf], out: Output) -> Result<(), Failure> {
    let log = Log::of(files)?;
    let (partial, chains) = (log.partial(), log.end());
    out.show(&chains, |chains, style| render::chains(chains, style))?;
    check_intact(&names(files), &chains).and(super::check_complete(partial))
}

pub fn names(files: &[PathBuf]) -> String {
    files.iter().map(|file| file.display()).join(", ")
}

/// The hash chains found in consecutive exports, which may overlap.
#[derive(Default)]
pub struct Log {
    chains: BTreeMap<String, ChainState>,
    /// Number of exports read so far, which is also the index of the current one.
    exports: usize,
    /// The reason given by the first export that is marked as partial.
    partial: Option<String>,
}

/// The last line of a partial export.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Partial {
    partial: String,
}

#[derive(Deserialize)]
struct Line {
    group: String,
    seq: u64,
    hash: String,
    #[serde(default)]
    prev: String,
    actor: String,
    action: String,
    object: String,
    detail: String,
    at_ms: u64,
}

/// Verification progress of one group's hash chain.
struct ChainState {
    first: u64,
    entries: u64,
    /// Index of the export that `verifier` is reading.
    export: usize,
    verifier: Verifier,
    /// The last entry of the earlier exports. Cleared when the current export reaches that sequence number.
    join: Option<Head>,
    problem: String,
}

impl Log {
    /// Reads these files, oldest first; `-` is stdin.
    pub fn of(files: &[PathBuf]) -> Result<Self, Failure> {
        let mut log = Log::default();
        for file in files {
            let name = file.display().to_string();
            if name == "-" {
                log.read("<stdin>", std::io::stdin().lock())?;
            } else {
                let opened = File::open(file)
                    .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
                log.read(&name, BufReader::new(opened))?;
            }
        }
        Ok(log)
    }

    fn read(&mut self, name: &str, mut from: impl BufRead) -> Result<(), Failure> {
        let mut line = String::new();
        for number in 1.. {
            line.clear();
            let invalid = |why: &str| Failure::usage(format!("{name} line {number}: {why}"));
            let bytes = (&mut from)
                .take(LINE_BYTES_MAX)
                .read_line(&mut line)
                .map_err(|error| invalid(&error.to_string()))?;
            if bytes == 0 {
                break;
            }
            if bytes as u64 == LINE_BYTES_MAX {
                return Err(invalid("line is too long to be an audit log entry"));
            }
            if let Ok(Partial { partial }) = serde_json::from_str(&line) {
                self.partial
                    .get_or_insert_with(|| clean(&format!("{name} lacks entries: {partial}")));
            } else if !line.trim().is_empty() {
                self.take(&line).map_err(|why| {
                    invalid(&why).hint("use a file created by `muster audit export`")
                })?;
            }
        }
        self.exports += 1;
        Ok(())
    }

    /// Verifies the next line of the current export. Fails only if the line is not an audit entry.
    pub fn take(&mut self, line: &str) -> Result<(), String> {
        let (group, entry) = parse(line)?;
        let export = self.exports;
        let chain = self.chains.entry(group.clone());
        let chain = chain.or_insert_with(|| ChainState::begin(&group, &entry, export));
        if chain.export != export {
            chain.resume(&group, &entry, export);
        }
        chain.take(&entry);
        Ok(())
    }

    pub fn partial(&self) -> Option<String> {
        self.partial.clone()
    }

    /// Call after reading the server's log. A chain that is missing from it is broken, unless its group was `abandoned`
    /// with a lost region.
    pub fn expect_every_chain(&mut self, abandoned: &[String]) {
        let missing = self
            .chains
            .iter_mut()
            .filter(|(group, _)| !abandoned.contains(group));
        for (_, chain) in missing.filter(|(_, chain)| chain.export != self.exports) {
            chain.fail("the server has no entries of this group".to_owned());
        }
    }

    pub fn end(self) -> Vec<Chain> {
        let chains = self.chains.into_iter();
        chains.map(|(group, chain)| chain.end(group)).collect()
    }
}

fn parse(line: &str) -> Result<(String, Entry), String> {
    let line: Line = serde_json::from_str(line)
        .map_err(|error| format!("not a valid audit log entry: {error}"))?;
    let digest = |key: &str, text: &str| {
        text.parse::<Digest>()
            .map_err(|error| format!("`{key}`: {error}"))
    };
    let entry = Entry {
        seq: line.seq,
        prev: digest("prev", &line.prev)?,
        digest: digest("hash", &line.hash)?,
        record: Record {
            actor: line.actor,
            action: line.action,
            object: line.object,
            detail: line.detail,
            at_ms: line.at_ms,
        },
    };
    Ok((line.group, entry))
}

/// Fails if a chain is broken, or if there is nothing to verify.
pub fn check_intact(name: &str, chains: &[Chain]) -> Result<(), Failure> {
    if chains.is_empty() {
        return Err(Failure::new(
            Code::NotIntact,
            format!("{name} has no entries to verify"),
        ));
    }
    let broken: Vec<&str> = chains
        .iter()
        .filter(|chain| !chain.problem.is_empty())
        .map(|chain| chain.group.as_str())
        .collect();
    if broken.is_empty() {
        return Ok(());
    }
    Err(Failure::new(
        Code::NotIntact,
        format!("the audit log in {name} is not intact in {}", broken.join(", ")),
    )
    .hint("export it again; if `muster audit verify` reports that the server's log is intact, a file was changed or is missing, or predates a restore"))
}

/// The chain head that `first` must follow. An export made with `--since` starts mid-chain, so its `prev` is trusted.
fn head_before(group: &str, first: &Entry) -> Head {
    match first.seq {
        0 | 1 => Head::genesis(group),
        seq => Head {
            seq: seq - 1,
            digest: first.prev,
        },
    }
}

impl ChainState {
    fn begin(group: &str, first: &Entry, export: usize) -> Self {
        let mut chain = ChainState {
            first: first.seq,
            entries: 0,
            export,
            verifier: Verifier::after(head_before(group, first)),
            // A chain that no earlier export had must start at its first entry here.
            join: (export > 0).then(|| Head::genesis(group)),
            problem: String::new(),
        };
        chain.compare();
        chain
    }

    /// Continues the chain with the first entry of the next export.
    fn resume(&mut self, group: &str, first: &Entry, export: usize) {
        self.expect_joined();
        self.export = export;
        self.join = Some(self.verifier.head());
        self.verifier = Verifier::after(head_before(group, first));
        self.compare();
    }

    fn take(&mut self, entry: &Entry) {
        self.entries += u64::from(self.join.is_none());
        match self.verifier.check(entry) {
            Ok(()) => self.compare(),
            Err(broken) => self.fail(broken.to_string()),
        }
    }

    /// When this export reaches the last entry of the earlier ones, checks that there is no gap and the hashes agree.
    fn compare(&mut self) {
        let head = self.verifier.head();
        let Some(join) = self.join.take_if(|join| join.seq <= head.seq) else {
            return;
        };
        if join.seq < head.seq {
            let (from, to) = (join.seq + 1, head.seq);
            self.fail(format!("audit entries {from} to {to} are in no export"));
        } else if join != head {
            self.fail(format!(
                "audit entry {} differs from the earlier export",
                join.seq
            ));
        }
    }

    fn expect_joined(&mut self) {
        if let Some(join) = self.join.take() {
            self.fail(format!(
                "the log ends at entry {}, an earlier export at {}: it was truncated, or the files are not in order",
                self.verifier.head().seq,
                join.seq
            ));
        }
    }

    fn fail(&mut self, problem: String) {
        if self.problem.is_empty() {
            self.problem = problem;
        }
    }

    fn end(mut self, group: String) -> Chain {
        self.expect_joined();
        let head = self.verifier.head();
        Chain {
            group,
            first: self.first,
            last: head.seq,
            entries: self.entries,
            head: head.digest.to_hex(),
            problem: self.problem,
        }
    }
}

#[cfg(test)]
mod tests {
    use fleet::audit::append;

    use super::*;

    fn exported(group: &str, entries: u64) -> Vec<String> {
        let mut head = Head::genesis(group);
        let mut lines = Vec::new();
        for at_ms in 1..=entries {
            let record = Record {
                actor: "alice".into(),
                action: "rollout.halt".into(),
                object: "rollout/r1".into(),
                detail: format!("why {at_ms}"),
                at_ms,
            };
            let (next, entry) = append(head, record);
            head = next;
            let line = proto::api::AuditEntry {
                revision: 0,
                position: String::new(),
                group: group.into(),
                seq: entry.seq,
                hash: entry.digest.to_hex(),
                prev: entry.prev.to_hex(),
                actor: entry.record.actor,
                action: entry.record.action,
                object: entry.record.object,
                detail: entry.record.detail,
                at_ms,
            };
            lines.push(serde_json::to_string(&line).unwrap());
        }
        lines
    }

    fn read(name: &str, from: &[u8]) -> Result<Vec<Chain>, Failure> {
        let mut log = Log::default();
        log.read(name, from).map(|()| log.end())
    }

    fn joined(exports: &[&[String]]) -> Chain {
        let mut log = Log::default();
        for lines in exports {
            log.read("f", lines.join("\n").as_bytes()).unwrap();
        }
        log.end().remove(0)
    }

    #[test]
    fn consecutive_exports_join_with_and_without_overlap() {
        let all = exported("control", 6);
        for later in [&all[..], &all[2..], &all[3..]] {
            let chain = joined(&[&all[..3], later]);
            assert_eq!(chain.problem, "");
            assert_eq!((chain.first, chain.last, chain.entries), (1, 6, 6));
        }
    }

    #[test]
    fn a_gap_another_history_and_a_shorter_log_do_not_join() {
        let all = exported("control", 6);
        let other: Vec<String> = exported("other", 6)
            .iter()
            .map(|line| line.replace("other", "control"))
            .collect();
        for (earlier, later, expected) in [
            (&all[..3], &all[4..], "entries 4 to 4 are in no export"),
            (&[][..], &all[2..], "entries 1 to 2 are in no export"),
            (&all[..3], &other[1..], "entry 3 differs"),
            (&all[..3], &other[3..], "entry 3 differs"),
            (&all[..], &all[..3], "ends at entry 3"),
        ] {
            let problem = joined(&[earlier, later]).problem;
            assert!(problem.contains(expected), "{expected}: {problem}");
        }
    }

    fn checked(lines: &[String]) -> Vec<Chain> {
        read("f", lines.join("\n").as_bytes()).unwrap()
    }

    #[test]
    fn each_exported_chain_is_verified_separately() {
        let mut lines = exported("control", 3);
        lines.extend(exported("inventory-0", 2));
        let chains = checked(&lines);
        let found: Vec<_> = chains
            .iter()
            .map(|c| (c.group.as_str(), c.first, c.last, c.problem.as_str()))
            .collect();
        assert_eq!(found, [("control", 1, 3, ""), ("inventory-0", 1, 2, "")]);
        assert!(check_intact("f", &chains).is_ok());
    }

    #[test]
    fn export_that_starts_mid_chain_is_checked_from_its_first_entry() {
        let chains = checked(&exported("control", 5)[2..]);
        assert_eq!((chains[0].first, chains[0].last), (3, 5));
        assert_eq!((chains[0].entries, chains[0].problem.as_str()), (3, ""));
    }

    #[test]
    fn changed_missing_and_foreign_entries_are_found() {
        let whole = exported("control", 3);
        let mut changed = whole.clone();
        changed[1] = changed[1].replace("alice", "mallory");
        let missing = [whole[0].clone(), whole[2].clone()];
        let foreign: Vec<String> = exported("inventory-0", 1)
            .iter()
            .map(|line| line.replace("inventory-0", "control"))
            .collect();
        for (lines, expected) in [
            (&changed[..], "entry 2 was changed"),
            (&missing[..], "entry 2 is missing"),
            (&foreign[..], "entry 1 does not continue"),
        ] {
            let chains = checked(lines);
            assert!(
                chains[0].problem.contains(expected),
                "{}",
                chains[0].problem
            );
            let failure = check_intact("f", &chains).unwrap_err();
            assert_eq!(failure.code(), Code::NotIntact);
        }
    }

    #[test]
    fn empty_file_proves_nothing() {
        assert_eq!(
            check_intact("f", &checked(&[])).unwrap_err().code(),
            Code::NotIntact
        );
    }

    #[test]
    fn invalid_line_is_reported_with_its_number() {
        let listed = exported("control", 1)[0].replace("\"prev\"", "\"was\"");
        for (text, expected) in [
            ("{}\n", "f line 1: not a valid audit log entry"),
            ("\n\nnot json\n", "f line 3: not a valid audit log entry"),
            (
                listed.as_str(),
                "f line 1: `prev`: a digest is 64 hex digits",
            ),
        ] {
            let failure = read("f", text.as_bytes()).err().unwrap();
            assert_eq!(failure.code(), Code::Usage);
            assert!(failure.to_string().contains(expected), "{failure}");
        }
    }
}
