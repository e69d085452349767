//! Runs a collector's own `validate` command on a config.
//!
//! That starts no component, but it runs the build's factories on what an editor wrote. So the collector gets an empty
//! environment, and every reference (`${env:X}`, `${file:/x}`) is replaced by a stand-in. A refusal counts only if it
//! does not depend on the stand-in's value or on this machine.

mod files;
mod host;

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use itertools::Itertools;
use otelconfig::family::ConfigMap;
use otelconfig::read::redact::redact_text;
use otelconfig::value::Value;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

use files::{BOOLEAN, DURATION, Files, NUMBER, PART, SECRET, WHOLE};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Of each of the collector's output streams. The contrib distribution lists its components in about 100 KiB.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Of the output in a verdict. One response may hold several.
const QUOTE_BYTES_MAX: usize = 1_000;

/// Feature gates that are tried because the collector asks for them.
const NEEDED_GATES_MAX: usize = 3;

/// Each variable's values in the first run and in the second. Where the type is not known, they are an address and a number.
const STAND_INS: [(&str, [&str; 2]); 5] = [
    (WHOLE, ["localhost:4317", "1"]),
    (PART, ["1", "2"]),
    (DURATION, ["10s", "1s"]),
    (NUMBER, ["50", "1"]),
    (BOOLEAN, ["false", "true"]),
];
/// Likewise, the lengths of [`SECRET`].
const SECRET_BYTES: [usize; 2] = [64, 32];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Sound,
    /// With the collector's output, redacted.
    Refused(String),
    /// With the reason why the collector could not decide.
    NotValidated(String),
}

/// `binary` must be an absolute path, because it runs in another directory.
pub async fn validate(binary: &Path, config: &ConfigMap, feature_gates: &[String]) -> Verdict {
    let files = match Files::write(config) {
        Ok(files) => files,
        Err(why) => return Verdict::NotValidated(format!("its files cannot be written: {why}")),
    };
    let verdict = with_needed_gates(binary, &files, feature_gates).await;
    let Verdict::NotValidated(why) = &verdict else {
        return verdict;
    };
    // A gate that this build does not know hides every mistake.
    let is_known = |gate: &&String| !host::is_unknown_gate(why, gate);
    let known: Vec<String> = feature_gates.iter().filter(is_known).cloned().collect();
    if known.len() < feature_gates.len()
        && let refused @ Verdict::Refused(_) = with_needed_gates(binary, &files, &known).await
    {
        return refused;
    }
    verdict
}

async fn with_needed_gates(binary: &Path, files: &Files, feature_gates: &[String]) -> Verdict {
    let mut gates = feature_gates.to_vec();
    loop {
        let verdict = with_stand_ins(binary, files, &gates).await;
        let added = &gates[feature_gates.len()..];
        let is_new = |gate: &&str| {
            !gates
                .iter()
                .any(|it| it.trim_start_matches(['+', '-']) == *gate)
        };
        // With the gate, the collector goes on to the mistakes behind it.
        let needed = match &verdict {
            Verdict::NotValidated(why) if added.len() < NEEDED_GATES_MAX => {
                host::needed_gate(why).filter(is_new)
            }
            Verdict::Sound if !added.is_empty() => {
                return Verdict::NotValidated(format!(
                    "it needs the feature gate {}: if the agents run with it, list it in the role's featureGates",
                    added.join(" and ")
                ));
            }
            _ => None,
        };
        match needed {
            Some(gate) => gates.push(gate.to_owned()),
            None => return verdict,
        }
    }
}

async fn with_stand_ins(binary: &Path, files: &Files, gates: &[String]) -> Verdict {
    let error = match run(binary, files, gates, 0).await {
        Verdict::Refused(error) if files.may_depend_on_stand_ins(&error) => error,
        verdict => return verdict,
    };
    match run(binary, files, gates, 1).await {
        Verdict::Refused(again) if !files.may_depend_on_stand_ins(&again) => {
            Verdict::Refused(again)
        }
        Verdict::Refused(again) if same(&error, &again) && !files.is_named_in(&error) => {
            Verdict::Refused(error)
        }
        Verdict::Refused(_) => Verdict::NotValidated(format!(
            "{} refuses the stand-in for {}: {error}",
            binary.display(),
            files.references()
        )),
        verdict => verdict,
    }
}

/// The output of the `components` command. `None` if the build lacks that command.
pub async fn components(binary: &Path) -> Option<Value> {
    let mut command = command(binary);
    let listed = tokio::time::timeout(TIMEOUT, output(command.arg("components"))).await;
    let (code, stdout, _) = listed.ok()?.ok()?;
    proto::yaml::parse(&stdout).ok().filter(|_| code == Some(0))
}

/// Whether the `featuregate` command lists this gate, which is how a Supervisor finds out.
pub(crate) async fn has_gate(binary: &Path, gate: &str) -> bool {
    let mut command = command(binary);
    let listed = tokio::time::timeout(TIMEOUT, output(command.arg("featuregate"))).await;
    let Ok(Ok((Some(0), stdout, _))) = listed else {
        return false;
    };
    stdout
        .lines()
        .any(|line| line.split_whitespace().next() == Some(gate))
}

async fn run(binary: &Path, files: &Files, gates: &[String], round: usize) -> Verdict {
    let mut command = command(binary);
    command.arg("validate").current_dir(files.dir.path());
    command.envs(STAND_INS.map(|(name, values)| (name, values[round])));
    command.env(SECRET, "a".repeat(SECRET_BYTES[round]));
    command.args(gates.iter().map(|it| format!("--feature-gates={it}")));
    for path in &files.paths {
        command.arg("--config").arg(path);
    }
    let binary = binary.display();
    match tokio::time::timeout(TIMEOUT, output(&mut command)).await {
        Err(_) => Verdict::NotValidated(format!(
            "{binary} did not answer within {} s",
            TIMEOUT.as_secs()
        )),
        Ok(Err(why)) => Verdict::NotValidated(format!("{binary} does not start: {why}")),
        Ok(Ok((Some(0), ..))) => Verdict::Sound,
        Ok(Ok((_, _, stderr))) if is_out_of_memory(&stderr) => Verdict::NotValidated(format!(
            "{binary} needs more memory for it than it may use here"
        )),
        Ok(Ok((Some(_), stdout, stderr))) => {
            let error = Some(stderr).filter(|it| !it.trim().is_empty());
            let error = error.unwrap_or(stdout);
            match host::mistakes(&error).as_str() {
                "" if !error.trim().is_empty() => {
                    // An unknown gate is followed by every known one.
                    let error = one_line(
                        error.split(" valid gates: ").next().unwrap_or(&error),
                        files.dir.path(),
                    );
                    Verdict::NotValidated(format!(
                        "the result depends on the agent's host: {error}"
                    ))
                }
                mistakes => {
                    Verdict::Refused(one_line(&files.certain_first(mistakes), files.dir.path()))
                }
            }
        }
        Ok(Ok((None, ..))) => Verdict::NotValidated(format!("{binary} was killed")),
    }
}

/// The Go runtime says so in its first lines. An error in a config starts with `Error:`.
fn is_out_of_memory(stderr: &str) -> bool {
    let is_fatal = stderr.starts_with("fatal error:") || stderr.starts_with("runtime");
    is_fatal
        && ["memory", "pthread_create"]
            .iter()
            .any(|it| stderr.contains(it))
}

fn command(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    command.env_clear().kill_on_drop(true);
    for name in ["PATH", "HOME"] {
        command.envs(std::env::var_os(name).map(|value| (name, value)));
    }
    command
}

/// The exit code, which is `None` after a signal, then stdout and stderr.
async fn output(command: &mut Command) -> std::io::Result<(Option<i32>, String, String)> {
    let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = crate::collector::spawn(piped.stdin(Stdio::null()))?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let (out, err, status) = tokio::join!(head(out), head(err), child.wait());
    Ok((status?.code(), out, err))
}

/// The start of a stream. The rest is read too, since a full pipe would block the collector.
async fn head(stream: Option<impl AsyncRead + Unpin>) -> String {
    let Some(mut stream) = stream else {
        return String::new();
    };
    let mut kept = Vec::new();
    let _cut_short = (&mut stream)
        .take(OUTPUT_BYTES_MAX)
        .read_to_end(&mut kept)
        .await;
    let _cut_short = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
    String::from_utf8_lossy(&kept).into_owned()
}

/// The collector repeats this before each error in a config.
const PREFACE: &str = "decoding failed due to the following error(s): ";

/// The output on one line, without secrets and this host's paths. A long one keeps its end, where the cause is.
fn one_line(words: &str, dir: &Path) -> String {
    let words = words.replace(&format!("{}/", dir.display()), "");
    let words = redact_text(words.trim());
    let words = words.split_whitespace().join(" ").replace(PREFACE, "");
    match words.len().checked_sub(QUOTE_BYTES_MAX) {
        None | Some(0) => words,
        Some(over) => format!("…{}", &words[words.ceil_char_boundary(over)..]),
    }
}

/// Whether two outputs differ only in their timestamps, their order and the pipeline that they name. The collector goes
/// through the keys of maps at random.
fn same(one: &str, other: &str) -> bool {
    let is_time = |word: &&str| {
        let of_time = |c: char| c.is_ascii_digit() || "/:.,-+TZ".contains(c);
        word.len() >= 8
            && word.starts_with(|c: char| c.is_ascii_digit())
            && word.chars().all(of_time)
    };
    let words = |text| {
        let pairs = std::iter::once("")
            .chain(str::split_whitespace(text))
            .tuple_windows();
        let words = pairs
            .filter_map(|(before, word)| (before != "pipeline" && !is_time(&word)).then_some(word));
        let words = words.flat_map(|it| it.split(['[', ']', '(', ')', ',']));
        words.sorted_unstable().collect_vec()
    };
    words(one) == words(other)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;

    use otelconfig::family::ConfigFile;

    use super::*;

    async fn validate(binary: &Path, config: &ConfigMap) -> Verdict {
        super::validate(binary, config, &[]).await
    }

    pub(super) fn config(bodies: &[(&str, &str)]) -> ConfigMap {
        let file = |body: &str| ConfigFile {
            body: body.to_owned(),
            content_type: "text/yaml".to_owned(),
        };
        let bodies = bodies.iter();
        bodies
            .map(|(name, body)| ((*name).to_owned(), file(body)))
            .collect()
    }

    /// An executable that does this with `validate --config FILE…`.
    fn script(dir: &Path, name: &str, body: &str) -> PathBuf {
        let path = dir.join(name);
        std::fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)).unwrap();
        path
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_validation_has_a_memory_limit_and_exceeding_it_refuses_nothing() {
        let (dir, config) = (tempfile::tempdir().unwrap(), config(&[("a", "{}")]));
        let shows = script(
            dir.path(),
            "shows",
            "sleep 1; ulimit -d; cat /proc/$$/oom_score_adj; exit 1",
        );
        let kib = Verdict::Refused(format!("{} 1000", 1 << 20));
        assert_eq!(validate(&shows, &config).await, kib);
        let body = "echo 'fatal error: runtime: out of memory' >&2; exit 2";
        let verdict = validate(&script(dir.path(), "exceeds", body), &config).await;
        assert!(matches!(verdict, Verdict::NotValidated(why) if why.contains("more memory")));
    }

    #[test]
    fn only_the_time_and_the_order_may_differ_between_two_runs() {
        assert!(same(
            "2026/01/02 15:04:05 bad: x",
            "2026/01/02 15:04:06 bad: x"
        ));
        assert!(!same(
            "invalid duration \"localhost:4317\"",
            "invalid duration \"1\""
        ));
        assert!(!same("port 1", "port 2"));
        assert!(same(
            r#"context (["log" "scope"]) x"#,
            r#"context (["scope" "log"]) x"#
        ));
    }

    /// One test, so that no script is written while another one is started.
    #[tokio::test]
    async fn a_collector_takes_a_config_or_says_why_not() {
        let dir = tempfile::tempdir().unwrap();
        let sound = script(dir.path(), "sound", "exit 0");
        let order = script(
            dir.path(),
            "order",
            "shift; while [ $# -gt 0 ]; do cat \"$2\" >&2; shift 2; done; exit 1",
        );
        let refuses = script(
            dir.path(),
            "refuses",
            "echo \"Error: $3: unknown type, password=hunter2hunter2\" >&2; exit 1",
        );
        let values = script(
            dir.path(),
            "values",
            "echo \"bad $MUSTER_WHOLE\" >&2; exit 1",
        );
        let number = script(
            dir.path(),
            "number",
            "[ \"$MUSTER_WHOLE\" = 1 ] && exit 0; echo 'no number' >&2; exit 1",
        );
        let bare = script(dir.path(), "bare", "env | cut -d= -f1 >&2; exit 1");
        let loud = script(
            dir.path(),
            "loud",
            "head -c 1000000 /dev/zero | tr '\\0' x; exit 1",
        );
        let plain = config(&[("", "c: 3\n"), ("b", "b: 2\n"), ("a", "a: 1\n")]);
        let with = config(&[("a", "a: ${env:KEY}\n")]);
        let words = async |binary: &Path, config: &ConfigMap| match validate(binary, config).await {
            Verdict::Refused(words) => words,
            other => panic!("{binary:?}: {other:?}"),
        };

        assert_eq!(validate(&sound, &plain).await, Verdict::Sound);
        assert_eq!(words(&order, &plain).await, "a: 1 b: 2 c: 3");
        let refused = words(&refuses, &plain).await;
        assert!(
            refused.starts_with("Error: 00.yaml: unknown type"),
            "{refused}"
        );
        assert!(!refused.contains("hunter2"), "{refused}");
        assert_eq!(words(&refuses, &with).await, refused);
        let bare = words(&bare, &plain).await;
        let known = [
            "PATH", "HOME", "PWD", "OLDPWD", "SHLVL", "_", WHOLE, PART, SECRET, DURATION, NUMBER,
            BOOLEAN,
        ];
        assert!(
            bare.split_whitespace().all(|name| known.contains(&name)),
            "{bare}"
        );
        assert!(words(&loud, &plain).await.len() <= QUOTE_BYTES_MAX + 4);

        assert_eq!(validate(&number, &with).await, Verdict::Sound);
        let Verdict::NotValidated(why) = validate(&values, &with).await else {
            panic!("what stands in is nobody's mistake");
        };
        assert!(
            why.contains("refuses the stand-in for ${env:KEY}: bad localhost:4317"),
            "{why}"
        );
        let nowhere = PathBuf::from("/nowhere/otelcol");
        let Verdict::NotValidated(why) = validate(&nowhere, &plain).await else {
            panic!("what does not start refuses nothing");
        };
        assert!(why.starts_with("/nowhere/otelcol does not start"), "{why}");
    }
}
