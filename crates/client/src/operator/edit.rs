//! `muster edit`: opens a stored object in an editor and applies the result, unless the object has changed meanwhile.

mod draft;

use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, idempotency_key};
use crate::operator::content::{self, SampleArgs};
use crate::operator::moment::revision;
use crate::operator::object::{Kind, Object};
use crate::operator::{apply, manifests};
use crate::output::{Output, ask, notice};
use crate::render::applied;
use crate::render::text::{clean, shell_quote};
use draft::Draft;

const EXAMPLES: &str = "\
The editor is $VISUAL, else $EDITOR, else vi. Saving stores the object as `muster apply` does, so a
config is delivered only by a rollout. If the object has changed in the meantime, the command exits
with 4. After any error, it keeps your file and prints its path.

Examples:
  muster edit family/pii-redaction
  muster edit family/pii-redaction --revision 3 --note 'retry without the typo'
  muster edit plan/careful
  EDITOR='code --wait' muster edit budget";

#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct EditArgs {
    /// family/NAME, overlay/NAME, plan/NAME, policy/NAME or budget
    #[arg(value_name = "KIND/NAME")]
    object: Object,
    /// Revision of a family or overlay to start from [default: the latest, or the stable one if that failed or was undone]
    #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
    revision: u64,
    /// Note to store with the new revision
    #[arg(long, default_value = "", hide_default_value = true)]
    note: String,
    #[command(flatten)]
    samples: SampleArgs,
}

pub async fn run(args: EditArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let object = &args.object;
    if args.revision != 0 && !object.kind.has_revisions() {
        return Err(Failure::usage(format!(
            "--revision does not apply: {object} has no revisions"
        )));
    }
    let editor = draft::editor()?;
    let stored = object.read("edit", args.revision, client).await?;
    check_editable(object, &stored)?;
    let mut header = format!(
        "# Editing {object}. Save and quit to store it; an unchanged or empty file cancels.\n"
    );
    if !stored.note.is_empty() {
        let note = note_on_base(&stored);
        notice(&note);
        // A full-screen editor hides stderr.
        header += &format!("# {note}\n");
    }
    let draft = Draft::create(&object.file_name(), header, &stored.yaml)?;
    notice(format_args!("editing {}", draft.quoted_path()));
    let response = loop {
        let closed = draft.open(&editor).await;
        if draft.is_cancelled() {
            draft.remove();
            closed?;
            notice("no changes; nothing was stored");
            return Ok(());
        }
        closed.map_err(|failure| failure.attach(draft.kept()))?;
        let failure = match store(&args, &stored, &draft, client, out).await {
            Ok(response) => break response,
            Err(failure) => failure,
        };
        if failure.code() == Code::Conflict
            && let Ok(now) = object.read("read", 0, client).await
            && (now.latest_revision, now.version) != (stored.latest_revision, stored.version)
        {
            return Err(conflict(object, &draft, &now.yaml));
        }
        if ask(&format!("{failure}\nEdit it again?")) != Some(true) {
            return Err(failure.attach(draft.kept()));
        }
    };
    draft.remove();
    out.show(&response, applied::applied)?;
    apply::next_step(&response).into_iter().for_each(notice);
    Ok(())
}

fn check_editable(object: &Object, stored: &api::GetManifestResponse) -> Result<(), Failure> {
    let refused = |code, why: &str| Failure::new(code, format!("cannot edit {object}: {why}"));
    let argument = shell_quote(&object.key());
    if stored.redacted {
        let why = "it has secrets that your role may not read";
        return Err(refused(Code::Permission, why).hint(
            "saving would replace them with placeholders; use a token of a role that may edit it",
        ));
    }
    if !stored.source.is_empty() {
        let why = format!("it is owned by source {}", clean(&stored.source));
        let argument = match object.kind {
            Kind::Budget => object.to_string(),
            _ => argument,
        };
        return Err(refused(Code::Conflict, &why).hint(format!(
            "change it in the source's repository, or take it over: muster adopt {argument} --to-api"
        )));
    }
    if object.kind == Kind::Plan
        && stored.version == 0
        && state::control::built_in_plan(&object.name).is_some()
    {
        return Err(refused(Code::Conflict, "it is built in").hint(format!(
            "save it under another name: muster export {argument} > plan.yaml"
        )));
    }
    if !object.kind.has_revisions() && stored.version == 0 {
        let why = "the server is too old to detect a concurrent change";
        return Err(refused(Code::Failed, why)
            .hint(format!("use `muster export {argument}` and `muster apply`")));
    }
    Ok(())
}

/// The server's note, with the option that chooses the latest revision instead.
fn note_on_base(stored: &api::GetManifestResponse) -> String {
    let (note, latest) = (clean(&stored.note), stored.latest_revision);
    match stored.revision == latest {
        true => format!("warning: {note}"),
        false => format!("note: {note}. To start from r{latest}, add --revision {latest}"),
    }
}

async fn store(
    args: &EditArgs,
    stored: &api::GetManifestResponse,
    draft: &Draft,
    client: &Client,
    out: Output,
) -> Result<api::ApplyResponse, Failure> {
    let object = &args.object;
    let mut request = api::ApplyRequest {
        manifests: manifests::read_all(&[draft.path()])?,
        idempotency_key: idempotency_key(),
        note: args.note.clone(),
        ..Default::default()
    };
    for manifest in &request.manifests {
        check_same_object(object, &manifest.yaml)?;
    }
    match object.kind.has_revisions() {
        true => request.expected_revisions = [(object.key(), stored.latest_revision)].into(),
        false => request.expected_versions = [(object.key(), stored.version)].into(),
    }
    let action = format!("store {object}");
    let mut reviews = Vec::new();
    for manifest in request
        .manifests
        .iter()
        .filter(|_| object.kind == Kind::Family)
    {
        reviews.push(content::review(manifest, &object.name, &args.samples, client).await?);
    }

    let response = client.call(&action, Families::apply, &request).await?;
    reviews.iter().for_each(|it| content::print(it, out));
    Ok(response)
}

/// Only the edited object has an expected version, so a manifest of another one could overwrite it unseen.
fn check_same_object(object: &Object, yaml: &str) -> Result<(), Failure> {
    let documents = proto::yaml::parse_all(yaml)
        .map_err(|error| Failure::usage(clean(&format!("the edit is not valid YAML: {error}"))))?;
    let is_same = |document: &otelconfig::value::Value| {
        let text = |path: &[&str]| document.at(path).and_then(|value| value.as_str());
        text(&["kind"]).is_some_and(|kind| kind.eq_ignore_ascii_case(object.kind.name()))
            && text(&["metadata", "name"]) == Some(&object.name)
    };
    let documents: Vec<_> = documents.iter().filter(|it| !it.is_null()).collect();
    match documents[..] {
        [only] if is_same(only) => Ok(()),
        _ => Err(Failure::usage(format!(
            "the edit must contain only {object}, with its kind and name unchanged"
        ))
        .hint("to store other objects, use `muster apply`")),
    }
}

fn conflict(object: &Object, draft: &Draft, current: &str) -> Failure {
    let what = format!("{object} was changed while you were editing it; nothing was stored");
    Failure::new(Code::Conflict, what).attach(draft.merge_steps(current))
}
