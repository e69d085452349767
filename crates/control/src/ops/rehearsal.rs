//! Rehearses `apply --activate` on a copy of the control documents, for dry runs and diffs. It stores nothing, and
//! contacts no webhook or Prometheus server.

use fleet::governance::actor::{Act, Role};
use itertools::Itertools;
use manifest::{FamilySpec, Manifest};
use partition::control::Documents;
use prost::Message;
use proto::api::{ApplyRequest, DiffManifestsRequest, PreviewResponse, StartRolloutRequest};
use proto::store;

use super::activate::{confirmed_reach, name_of, not_started, order, plan_to_start, source_plan};
use super::error::{Error, Result};
use super::outcome::{self, Findings, Outcome};
use super::{Caller, Kind, apply, objects, sources, start};
use crate::context::Context;
use crate::documents::refusals::Denied;

/// Of all previews in one rehearsal. Later rollouts are still checked.
const PREVIEW_BYTES_MAX: usize = 8 << 20;

pub struct Rehearsal {
    before: Documents,
    /// As they would be after the apply.
    pub documents: Documents,
    pub objects: Vec<Rehearsed>,
}

/// What would happen to one object.
pub struct Rehearsed {
    pub outcome: Outcome,
    pub preview: Option<PreviewResponse>,
    /// Every reason why its rollout would not start. The real call reports only the first.
    pub refusals: Vec<String>,
    /// The same for a rehearsed [`Start::Operator`].
    pub start_errors: Vec<Error>,
}

/// How the rollouts are started after the apply.
#[derive(Clone, Copy)]
enum Start {
    /// `apply --activate`, for those that are due.
    Activation,
    Operator {
        reach: u64,
    },
}

impl Rehearsal {
    /// An object's manifest before and after the apply. `None`: it does not exist then.
    pub fn manifests(&self, outcome: &Outcome) -> [Option<Manifest>; 2] {
        let mut named = Kind::ALL.into_iter().map(|kind| kind.named(&outcome.name));
        let object = named.find(|it| outcome::outcome(it, "").kind == outcome.kind);
        [&self.before, &self.documents].map(|it| objects::manifest_of(it, object.as_ref()?))
    }
}

/// The outcomes that [`super::apply()`] and [`super::activate()`] would have, without rollout IDs.
pub async fn dry_run<F: Future<Output = Findings>>(
    cx: &Context,
    request: &ApplyRequest,
    caller: &dyn Caller,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<Vec<Outcome>> {
    sources::check_applier(&cx.control.read(), &request.source, caller.name())?;
    let rehearsal = rehearse(cx, request, "", Start::Activation, caller, lint).await?;
    Ok(rehearsal.objects.into_iter().map(|it| it.outcome).collect())
}

/// What would happen if an operator who may apply the source sent these manifests. The caller's team limits still hold.
pub async fn diff<F: Future<Output = Findings>>(
    cx: &Context,
    request: DiffManifestsRequest,
    caller: &dyn Caller,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<Rehearsal> {
    let applied = ApplyRequest {
        manifests: request.manifests,
        source: request.source,
        keep_gone: request.keep_gone,
        activate: true,
        ..ApplyRequest::default()
    };
    // Leak tests start a collector with the sender's processors, which only an editor may cause.
    let cx = match caller.role().may(Act::Edit) {
        true => cx.clone(),
        false => cx.clone().with_tester(None),
    };
    let start = match request.start {
        true => Start::Operator {
            reach: request.reach,
        },
        false => Start::Activation,
    };
    rehearse(&cx, &applied, &request.plan, start, &AsEditor(caller), lint).await
}

/// `plan` replaces the plan that the rollouts would use, unless it is empty.
async fn rehearse<F: Future<Output = Findings>>(
    cx: &Context,
    request: &ApplyRequest,
    plan: &str,
    start: Start,
    caller: &dyn Caller,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<Rehearsal> {
    let (outcomes, before, writes) = apply::unstored(cx, request, caller, lint).await?;
    let documents = with_writes(before.clone(), writes);
    crate::preview::plan_of(&documents, plan)?;
    let cx = cx.assuming(documents.clone());
    let (mut objects, mut preview_bytes) = (Vec::new(), 0);
    for outcome in outcomes {
        let mut object = match start {
            Start::Operator { reach } if outcome.revision != 0 => {
                Box::pin(started(&cx, plan, reach, caller, outcome)).await
            }
            _ => Box::pin(activation(&cx, request, plan, caller, outcome)).await,
        };
        preview_bytes += object.preview.as_ref().map_or(0, Message::encoded_len);
        object
            .preview
            .take_if(|_| preview_bytes > PREVIEW_BYTES_MAX);
        objects.push(object);
    }
    Ok(Rehearsal {
        before,
        documents,
        objects,
    })
}

fn with_writes(mut documents: Documents, writes: Vec<store::Write>) -> Documents {
    for write in writes.into_iter().filter(|it| !it.only_compare) {
        let document = (!write.delete).then(|| (write.expect + 1, write.value));
        if let Ok(table) = u8::try_from(write.table) {
            documents.take(table, &write.key, document);
        }
    }
    documents
}

async fn activation(
    cx: &Context,
    request: &ApplyRequest,
    plan: &str,
    caller: &dyn Caller,
    mut outcome: Outcome,
) -> Rehearsed {
    let is_due = plan_to_start(&cx.control.read(), request, &mut outcome).is_some();
    let (mut refusals, mut preview) = (Vec::new(), None);
    if is_due || !outcome.not_started.is_empty() {
        refusals.extend((!is_due).then(|| outcome.not_started.clone()));
        let own = source_plan(&cx.control.read(), request, &outcome);
        let own = own.unwrap_or_else(|refusal| {
            refusals.push(refusal.to_string());
            String::new()
        });
        let plan = if plan.is_empty() { &own } else { plan };
        let mut errors = match start::rehearse(cx, &order(&outcome, plan, ""), caller).await {
            Ok((shown, errors)) => {
                preview = Some(shown);
                errors
            }
            Err(error) => vec![error],
        };
        errors.retain(|it| confirmed_reach(request, &outcome, it).is_none());
        let family = name_of(&outcome);
        refusals.extend(errors.iter().map(|it| not_started(it, &family, plan)));
        refusals = refusals.into_iter().unique().collect();
        outcome.not_started = refusals.first().cloned().unwrap_or_default();
    }
    Rehearsed {
        outcome,
        preview,
        refusals,
        start_errors: vec![],
    }
}

async fn started(
    cx: &Context,
    plan: &str,
    reach: u64,
    caller: &dyn Caller,
    outcome: Outcome,
) -> Rehearsed {
    let request = StartRolloutRequest {
        reach,
        supersede: String::new(),
        ..order(&outcome, plan, "")
    };
    let (preview, start_errors) = match start::rehearse(cx, &request, caller).await {
        Ok((shown, errors)) => (Some(shown), errors),
        Err(error) => (None, vec![error]),
    };

    Rehearsed {
        outcome,
        preview,
        refusals: vec![],
        start_errors,
    }
}

/// Stands in for the operator who will apply the manifests.
struct AsEditor<'a>(&'a dyn Caller);

impl Caller for AsEditor<'_> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn role(&self) -> Role {
        Role::Editor
    }

    fn check_apply(
        &self,
        documents: &Documents,
        source: &str,
        manifests: &[Manifest],
    ) -> Result<(), Denied> {
        self.0.check_apply(documents, source, manifests)
    }

    fn check_start(&self, documents: &Documents, family: &str, number: u64) -> Result<(), Denied> {
        self.0.check_start(documents, family, number)
    }
}
