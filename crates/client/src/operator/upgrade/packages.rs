//! `muster upgrade packages`: fills in a role's `collector` from a release's checksum file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use formats::patch::{list, text};
use formats::yaml_file::YamlFile;
use otelconfig::collector::{ARCH_KEY, OS_KEY};
use otelconfig::value::{Map, Path, Value};
use proto::api;

use super::checksums::{self, Platform, Release};
use super::source::{self, unusable};
use crate::exit::{Code, Failure};
use crate::operator::client::{Agents, Client};
use crate::operator::files::{Replacement, read_text};
use crate::output::{Output, notice, warn_unreadable};
use crate::render::text::{clean, plural};

/// Of operating systems, and of each one's architectures. Agents can report anything.
const VALUES_MAX: u32 = 16;

#[derive(Args)]
#[command(after_help = "\
Examples:
  muster upgrade packages -f hosts.yaml --checksums https://downloads.example.com/v0.165.0/otelcol_0.165.0_linux_amd64.tar.gz.sha256 --write
  muster upgrade packages -f hosts.yaml --role agent --checksums checksums.txt --base-url https://downloads.example.com/v0.165.0")]
pub struct PackagesArgs {
    /// Manifest of the family
    #[arg(long, short = 'f', value_name = "FILE")]
    file: PathBuf,
    /// The role to change, if the file has several
    #[arg(long, value_name = "[FAMILY/]ROLE")]
    role: Option<String>,
    /// The release's checksum file or any one of its .tar.gz.sha256 files, as a path or an https URL
    #[arg(long, value_name = "FILE|URL")]
    checksums: String,
    /// Where agents download the archives [default: beside the checksum file's URL]
    #[arg(long, value_name = "URL")]
    base_url: Option<String>,
    /// The distribution, such as otelcol-contrib, if the checksum file has several
    #[arg(long, value_name = "NAME")]
    distribution: Option<String>,
    /// A platform to add to those of the role's agents and packages (repeatable)
    #[arg(long, value_name = "OS/ARCH", value_parser = platform)]
    platform: Vec<Platform>,
    /// Change the file instead of printing the result
    #[arg(long)]
    write: bool,
}

fn platform(text: &str) -> Result<Platform, &'static str> {
    let (os, arch) = text
        .split_once('/')
        .ok_or("expected OS/ARCH, such as linux/arm64")?;
    Ok(checksums::platform(os, arch))
}

pub async fn run(args: PackagesArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let in_file = |why: String| unusable(args.file.display(), &why);
    let file = YamlFile::parse(&read_text(&args.file)?).map_err(in_file)?;
    let (document, path, role) = find_role(&file, args.role.as_deref()).map_err(in_file)?;
    let base_url = base_url(&args)?;
    let mut wanted = platforms(client, text(role, &["selector"])).await?;
    wanted.extend(args.platform.iter().cloned());
    wanted.extend(listed(role).iter().map(platform_of));
    let release = source::release(&args.checksums, args.distribution.as_deref(), &wanted).await?;
    let (packages, warnings) = packages(listed(role), &wanted, &release, base_url);
    for warning in warnings {
        notice(format_args!("warning: {}", clean(&warning)));
    }
    if packages.is_empty() {
        let failure = Failure::new(
            Code::NotFound,
            "the role has no agent on a platform of this release",
        );
        return Err(failure.hint("name one, such as --platform linux/amd64"));
    }
    let count = plural(packages.len() as u64, "package");
    let collector = Map::from([
        ("version".to_owned(), Value::from(release.version.as_str())),
        ("packages".to_owned(), Value::List(packages)),
    ]);
    let mut role = role.as_map().cloned().unwrap_or_default();
    role.insert("collector".to_owned(), Value::Map(collector));
    let edited = file
        .with_lossless(document, &path, Value::Map(role))
        .map_err(in_file)?;
    if args.write {
        let path = args.file.canonicalize()?;
        let mut replacement = Replacement::new(&path)?;
        replacement.write(edited.text().as_bytes())?;
        replacement.keep_access()?;
        replacement.finish()?;
        notice(format_args!(
            "{} names collector {} with {count}",
            args.file.display(),
            release.version
        ));
    }
    match (out.is_machine_readable(), args.write) {
        (true, _) => {
            out.item(&serde_json::json!({"version": release.version, "file": edited.text()}))
        }
        (false, false) => out.text(edited.text()),
        (false, true) => Ok(()),
    }
}

fn listed(role: &Value) -> &[Value] {
    list(role, &["collector", "packages"]).as_slice()
}

fn platform_of(package: &Value) -> Platform {
    checksums::platform(text(package, &["os"]), text(package, &["arch"]))
}

/// Returns the role's document, its path there, and the role.
fn find_role<'a>(
    file: &'a YamlFile,
    wanted: Option<&str>,
) -> Result<(usize, Path, &'a Value), String> {
    let (mut names, mut found) = (vec![], vec![]);
    let documents = file.documents().iter().enumerate();
    for (document, family) in documents.filter(|(_, it)| text(it, &["kind"]) == "Family") {
        for (index, role) in list(family, &["spec", "roles"]).enumerate() {
            let name = text(role, &["name"]);
            let full_name = format!("{}/{name}", text(family, &["metadata", "name"]));
            if wanted.is_none_or(|it| it == name || it == full_name) {
                found.push((document, Path::of(["spec", "roles"]).index(index), role));
            }
            names.push(full_name);
        }
    }
    match found.pop() {
        Some(only) if found.is_empty() => Ok(only),
        _ if names.is_empty() => Err("it has no family with a role".to_owned()),
        _ => Err(format!("pass --role with one of {}", names.join(", "))),
    }
}

/// The URL of the archives' directory.
fn base_url(args: &PackagesArgs) -> Result<&str, Failure> {
    let beside = args.checksums.rsplit_once('/').map(|it| it.0);
    let beside = beside.filter(|_| source::is_url(&args.checksums));
    let url = args.base_url.as_deref().or(beside).ok_or_else(|| {
        Failure::usage("a local checksum file does not say where its archives are")
            .hint("pass --base-url")
    })?;
    Ok(url.trim_end_matches('/'))
}

/// The platforms of the agents that match, connected or not.
async fn platforms(client: &Client, selector: &str) -> Result<BTreeSet<Platform>, Failure> {
    let mut found = BTreeSet::new();
    for os in values(client, selector.to_owned(), OS_KEY).await? {
        let narrowed = match selector.trim() {
            "" | "*" => format!("{OS_KEY} = {os}"),
            terms => format!("{terms}, {OS_KEY} = {os}"),
        };
        let architectures = values(client, narrowed, ARCH_KEY).await?;
        found.extend(
            architectures
                .iter()
                .map(|arch| checksums::platform(&os, arch)),
        );
    }
    Ok(found)
}

/// Only the values that a package can name, which are also safe in a selector.
async fn values(client: &Client, selector: String, key: &str) -> Result<Vec<String>, Failure> {
    let request = api::GroupAgentsRequest {
        selector,
        by: key.to_owned(),
        limit: VALUES_MAX,
        ..Default::default()
    };
    let response = client
        .call("list the agents' platforms", Agents::group_agents, &request)
        .await?;
    warn_unreadable(&response.unreadable);
    let is_name =
        |it: &String| !it.is_empty() && it.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    Ok(response
        .groups
        .into_iter()
        .map(|it| it.value)
        .filter(is_name)
        .collect())
}

/// The new packages, and warnings. A package whose hash stays keeps its signature.
fn packages(
    old: &[Value],
    wanted: &BTreeSet<Platform>,
    release: &Release,
    base_url: &str,
) -> (Vec<Value>, Vec<String>) {
    let (mut packages, mut warnings) = (vec![], vec![]);
    for platform in wanted {
        let (os, arch) = platform;
        let Some(archive) = release.archives.get(platform) else {
            warnings.push(format!("the release has no checksum for {os}/{arch}"));
            continue;
        };
        let before = old.iter().find(|it| platform_of(it) == *platform);
        let mut fields = before.and_then(Value::as_map).cloned().unwrap_or_default();
        if before.is_some_and(|it| text(it, &["sha256"]) != archive.sha256) {
            let removed = ["signature", "signatureFile"].map(|key| fields.remove(key));
            if removed.iter().any(Option::is_some) {
                warnings.push(format!("the package for {os}/{arch} needs a new signature"));
            }
        }
        let url = format!("{base_url}/{}", archive.file);
        for (key, value) in [
            ("os", os),
            ("arch", arch),
            ("url", &url),
            ("sha256", &archive.sha256),
        ] {
            fields.insert(key.to_owned(), Value::from(value.as_str()));
        }
        packages.push(Value::Map(fields));
    }
    (packages, warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_signature_and_a_platform_without_an_archive_are_named() {
        let hash = "ab".repeat(32);
        let lines = ["amd64", "arm64", "386"]
            .map(|it| format!("{hash}  otelcol_0.165.0_linux_{it}.tar.gz\n"));
        let release = checksums::read(&lines.concat(), None).unwrap();
        let old = [
            ("amd64", hash.as_str()),
            ("arm64", "other"),
            ("s390x", "other"),
        ]
        .map(|(arch, hash)| {
            proto::yaml::parse(&format!(
                "{{os: linux, arch: {arch}, sha256: {hash}, signature: s}}"
            ))
            .unwrap()
        });
        let wanted: BTreeSet<_> = old.iter().map(platform_of).collect();
        let (new, warnings) = packages(&old, &wanted, &release, "https://a.example");
        assert_eq!(
            Vec::from_iter(new.iter().map(|it| text(it, &["signature"]))),
            ["s", ""]
        );
        assert_eq!(
            text(&new[1], &["url"]),
            "https://a.example/otelcol_0.165.0_linux_arm64.tar.gz"
        );
        assert_eq!(
            warnings,
            [
                "the package for linux/arm64 needs a new signature",
                "the release has no checksum for linux/s390x"
            ]
        );
    }
}
