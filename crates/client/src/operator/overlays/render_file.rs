//! `muster overlays render`: writes the stable overlays into a file that another tool delivers.

use std::path::PathBuf;

use itertools::Itertools;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Overlays};
use crate::operator::files::{self, Replacement};
use crate::operator::supervisor::attribute;
use crate::output::{Output, notice};
use crate::render::text::clean;

const HELP: &str = "\
For collectors that Helm, Argo CD, Flux or another tool configures. Render the output of Helm or
Kustomize, because a values file does not show every pipeline. A rendered file remembers its options.
The file is sent to the server, which stores nothing. It fails if a config would stay unmasked.

Examples:
  helm template otel ./chart -f values.yaml | muster overlays render -f - > otel.yaml
  helm template otel ./chart -f values.yaml | muster overlays render -f - \\
    --report-to wss://muster.muster.svc:4320/v1/opamp --private-ca --attribute k8s.cluster.name=prod-1
  kustomize build prod | muster overlays render -f - --check
  muster overlays render -f configmap.yaml --write";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub struct RenderArgs {
    /// Kubernetes manifests, a collector config or Helm values; - for stdin
    #[arg(long, short = 'f', value_name = "FILE")]
    file: PathBuf,
    /// Name or key of the one config to render [default: all]
    #[arg(long, value_name = "NAME")]
    select: Option<String>,
    /// Leave this config alone; or with overlay/NAME, do without an overlay that selects only some families (repeatable)
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,
    /// Also add this overlay, which selects only some families or roles (repeatable)
    #[arg(long, value_name = "NAME")]
    overlay: Vec<String>,
    /// Also add the report-only settings, for proof: Muster's OpAMP URL. Pods read the key token of the Secret muster
    #[arg(long, value_name = "URL")]
    report_to: Option<String>,
    /// With --report-to: succeed even if no overlay is stable
    #[arg(long, requires = "report_to")]
    report_only: bool,
    /// With --report-to: pods verify the URL with the key ca.crt of that Secret
    #[arg(long, requires = "report_to")]
    private_ca: bool,
    /// With --report-to: attribute that the collectors report (repeatable)
    #[arg(long, value_name = "KEY=VALUE", requires = "report_to", value_parser = attribute)]
    attribute: Vec<(String, String)>,
    /// Count matches, for proof [default: as before, or if the config reports to Muster]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    counts: Option<bool>,
    /// The collector has Muster's processor [default: as before, or if its image is Muster's]
    #[arg(long)]
    native: bool,
    /// Flux substitutes variables in the result: escape the overlays' references
    #[arg(long)]
    flux: bool,
    /// Take out rendered processors that no stable overlay replaces, even if they mask
    #[arg(long)]
    prune: bool,
    /// Take an earlier rendering out, and add nothing
    #[arg(long, conflicts_with_all = ["overlay", "counts", "native", "flux", "prune", "report_to"])]
    remove: bool,
    /// Print no file, and exit with 9 if rendering would change it
    #[arg(long, conflicts_with = "write")]
    check: bool,
    /// Replace the file instead of printing it
    #[arg(long)]
    write: bool,
}

pub async fn run(args: RenderArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let name = args.file.display().to_string();
    if args.write && name == "-" {
        return Err(Failure::usage("--write needs a file, not stdin"));
    }
    let request = api::RenderOverlaysRequest {
        file: files::read_text(&args.file)?,
        select: args.select.unwrap_or_default(),
        exclude: args.exclude,
        report_only: args.report_only,
        overlays: args.overlay,
        counts: args.counts,
        native: args.native,
        remove: args.remove,
        // A check writes nothing, and reports such a file as out of date.
        prune: args.prune || args.check,
        flux: args.flux,
        report: args.report_to.map(|endpoint| api::ReportSettings {
            endpoint,
            private_ca: args.private_ca,
            attributes: args.attribute.into_iter().collect(),
        }),
    };
    let response = client
        .call(
            &format!("render {name}"),
            Overlays::render_overlays,
            &request,
        )
        .await?;
    if request.report.is_some() && !response.reports {
        return Err(
            Failure::new(Code::Conflict, "the server is too old for --report-to")
                .hint("upgrade it to 0.6.0, or add the settings with `muster supervisor-config`"),
        );
    }
    if args.write && response.changed {
        // Through a symbolic link, so that the link stays.
        let path = args.file.canonicalize()?;
        let mut file = Replacement::new(&path)?;
        file.write(response.file.as_bytes())?;
        file.keep_access()?;
        file.finish()?;
    }
    if out.is_machine_readable() {
        out.item(&response)?;
    } else if !args.check && !args.write {
        out.text(&response.file)?;
    }
    report(&name, &response, args.check)
}

fn report(
    name: &str,
    response: &api::RenderOverlaysResponse,
    is_check: bool,
) -> Result<(), Failure> {
    let (is_piped, pruned) = (name == "-", response.pruned.join(", "));
    let name = if is_piped { "the input" } else { name };
    if !pruned.is_empty() {
        notice(format_args!(
            "no stable overlay replaces {}",
            clean(&pruned)
        ));
    }
    response.notes.iter().for_each(|it| notice(clean(it)));
    let version = |it: &api::OverlayRef| format!("{} r{}", clean(&it.name), it.version);
    let versions = match response.overlays.as_slice() {
        [] => "no overlay".to_owned(),
        overlays => overlays.iter().map(version).join(", "),
    };
    match response.changed {
        true if is_check => {
            let stale = Failure::new(
                Code::NotCovered,
                format!("{name} is out of date: it should have {versions}"),
            );
            return Err(stale.hint(match (pruned.is_empty(), is_piped) {
(false, _) => "check the server with `muster overlays list`; to take those processors out, render with --prune",
(true, true) => "render the file that it comes from, or deploy what this command prints without --check",
(true, false) => "run the same command with --write in place of --check",
}));
        }
        true => notice(format_args!("rendered {name} with {versions}")),
        false => notice(format_args!("{name} is up to date, with {versions}")),
    }
    Ok(())
}
