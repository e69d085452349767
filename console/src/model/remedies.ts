/** The server words these remedies for the CLI. Each has a field or a page in the console. */
export const REMEDIES: [RegExp, string][] = [
  [/pass `--family ([^`]+)` without a selector/, 'clear the filters and the selection, and set Family to `$1`'],
  [/pass `--family /, 'set Family to `'],
  [/pass `--backend /, 'set Backend to `'],
  [/ or `--(?:family|backend) /g, ' or `'],
  [/choose some with `--backend`/, 'set Backend to one exporter or pipeline'],
  [/pass (one of its exporters or pipelines) to `--backend`/, 'set Backend to $1'],
  [/pass another `--name`/, 'enter another name'],
  [/`--replace` to overwrite it/, 'tick Replace'],
  [/pass `--replace`/, 'tick Replace'],
  [/(?:pass )?`--revision ([^`]+)`/g, 'set Revision to $1'],
  [/: pass `--set [^`]+`/, ''],
  [/pass a selector and a family for which .*/, 'change the filters'],
  [/pass a selector/, 'filter by a selector'],
  [/with `muster families import`/, 'on the Families page'],
  [/pass its manifest to `-f`, in that repository/, 'make the change in its repository'],
  [/: list its rollouts with `muster [^`]+`/, ''],
  [/with `muster rollout undo ([^`]+)`/, 'on the page of $1'],
  [/: to confirm, start .* with --reach \S+/, ''],
]

/** An error about a recipe, a removal or an undo, without commands and flags. */
export const forConsole = (message: string) =>
  REMEDIES.reduce((text, [remedy, replacement]) => text.replace(remedy, replacement), message)
