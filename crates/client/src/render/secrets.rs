//! The output of `muster secrets`.

use otelconfig::add::secret::reference;
use primitives::wording::first_few;
use proto::api;

use crate::render::table::{facts, table};
use crate::render::text::{clean, name_or_uid, or_dash, plural, thousands};
use crate::render::{Style, Tone};

/// Without `-o wide`, the families that are named, and the rows of versions and of agents.
const SHOWN: usize = 10;

pub fn list(response: &api::ListSecretsResponse, _: &Style) -> String {
    if response.secrets.is_empty() {
        return "no secrets: store one with `muster secrets set NAME --from-file FILE --for HOST`\n".to_owned();
    }
    let row = |it: &api::Secret| {
        vec![
            clean(&it.name),
            teams(it),
            it.current.to_string(),
            it.latest.to_string(),
            thousands(it.families.len() as u64),
            or_dash(&it.rollout),
            clean(&first_few(&it.hosts, 3)),
        ]
    };
    table(
        &[
            "NAME",
            "TEAM",
            ">CURRENT",
            ">LATEST",
            ">FAMILIES",
            "ROLLOUT",
            "FOR",
        ],
        response.secrets.iter().map(row),
    )
}

fn teams(secret: &api::Secret) -> String {
    match (secret.shared, secret.owner.as_str()) {
        (true, "") => "shared".to_owned(),
        (true, owner) => format!("{} (shared)", clean(owner)),
        (false, owner) => or_dash(owner),
    }
}

pub fn detail(detail: &api::SecretDetail, style: &Style) -> String {
    let secret = detail.secret.clone().unwrap_or_default();
    let limit = style.limit(SHOWN);
    let facts = facts([
        ("Secret", clean(&secret.name)),
        ("For", clean(&secret.hosts.join(", "))),
        ("Team", teams(&secret)),
        ("Families", or_dash(&first_few(&secret.families, limit))),
        ("Rollout", clean(&secret.rollout)),
    ]);

    let row = |it: &api::SecretVersion| {
        let (tone, state) = match it.number {
            _ if it.retired => (Tone::Quiet, "retired"),
            number if number == secret.current => (Tone::Good, "current"),
            number if number == secret.target => (Tone::InProgress, "rolling out"),
            number if number > secret.current => (Tone::InProgress, "not rolled out"),
            _ => (Tone::Quiet, "replaced"),
        };
        vec![
            it.number.to_string().into(),
            style.cell(tone, state),
            thousands(it.connected).into(),
            thousands(it.away).into(),
            clean(&it.author).into(),
            style.age(it.created_ms).into(),
            or_dash(&it.note).into(),
        ]
    };
    let matters = |(at, it): &(usize, &api::SecretVersion)| {
        *at < limit || !it.retired || it.connected + it.away > 0
    };
    let versions = detail
        .versions
        .iter()
        .enumerate()
        .filter(matters)
        .map(|(_, it)| row(it));
    let versions = table(
        &[
            ">VERSION",
            "STATE",
            ">CONNECTED",
            ">AWAY",
            "BY",
            "AGE",
            "NOTE",
        ],
        versions,
    );

    format!(
        "{facts}\n{versions}{}",
        style.sections([(
            &*format!("Agents without version {}", secret.target),
            behind(detail, limit)
        )])
    )
}

fn behind(detail: &api::SecretDetail, limit: usize) -> String {
    let row = |it: &api::SecretHolder| {
        vec![
            name_or_uid(&it.name, &it.uid),
            clean(&format!("{}/{}", it.family, it.role)),
            if it.version == 0 {
                "not confirmed".to_owned()
            } else {
                it.version.to_string()
            },
            if it.connected { "connected" } else { "away" }.to_owned(),
        ]
    };
    let shown = &detail.behind[..detail.behind.len().min(limit)];
    let more = match detail.behind_total - shown.len() as u64 {
        0 => String::new(),
        more => format!("… and {} more\n", thousands(more)),
    };
    match shown {
        [] => String::new(),
        _ => table(&["AGENT", "ROLE", "VERSION", "LINK"], shown.iter().map(row)) + &more,
    }
}

pub fn stored(secret: &api::Secret, is_new_version: bool) -> String {
    let what = match is_new_version {
        true => format!("version {} stored", secret.latest),
        false => "changed".to_owned(),
    };
    clean(&format!(
        "secret {}: {what}, for {}",
        secret.name,
        secret.hosts.join(", ")
    )) + "\n"
}

pub fn next_step(secret: &api::Secret) -> Option<String> {
    let name = clean(&secret.name);
    if secret.latest != secret.current {
        return Some(format!(
            "nothing was delivered; next: muster rollout start secret/{name} --wait"
        ));
    }
    (secret.families.is_empty()).then(|| {
        format!(
            "no family uses it yet: write {} in an exporter's settings",
            reference(&name)
        )
    })
}

/// What follows a completed rollout, or why the old key must not be revoked yet.
pub fn revocable(detail: &api::SecretDetail) -> Result<Vec<String>, String> {
    let secret = detail.secret.clone().unwrap_or_default();
    let (name, current) = (clean(&secret.name), secret.current);
    let names = |connected: bool| {
        let holders = detail.behind.iter().filter(|it| it.connected == connected);
        first_few(holders.map(|it| name_or_uid(&it.name, &it.uid)), SHOWN)
    };
    if !detail.unreadable.is_empty() {
        return Err("do not revoke the old key yet: some agents cannot be read".to_owned());
    }
    if detail.behind.iter().any(|it| it.connected) {
        return Err(format!(
            "do not revoke the old key yet: connected agents lack version {current}: {}",
            names(true)
        ));
    }

    let away = (detail.behind_total > 0).then(|| {
        format!(
            "warning: {} away without version {current}, and will get it on return: {}",
            plural(detail.behind_total, "agent"),
            names(false)
        )
    });
    let mut replaced = detail
        .versions
        .iter()
        .filter(|it| !it.retired && it.number < current);
    let next = replaced.next().map(|old| {
        format!("every connected agent has version {current}; next: revoke the old key, then run: muster secrets retire {name} {}", old.number)
    });
    Ok(away.into_iter().chain(next).collect())
}

pub fn retired(secret: &api::Secret, version: u64) -> String {
    format!(
        "secret {}: version {version} retired\n",
        clean(&secret.name)
    )
}

/// Retiring a version does not take it from the hosts that have it.
pub fn still_held(detail: &api::SecretDetail, number: u64) -> Option<String> {
    let version = detail.versions.iter().find(|it| it.number == number)?;
    let holders = detail.behind.iter().filter(|it| it.version == number);
    let names = first_few(holders.map(|it| name_or_uid(&it.name, &it.uid)), SHOWN);
    let agents = version.connected + version.away;
    (agents > 0).then(|| {
        format!(
            "warning: it is still on {}: {names}",
            plural(agents, "agent")
        )
    })
}
