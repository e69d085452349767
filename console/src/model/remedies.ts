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
  [/: pass `--set [^`]+`/, ''],
  [/pass a selector and a family for which .*/, 'change the filters'],
  [/pass a selector/, 'filter by a selector'],
  [/with `muster families import`/, 'on the Families page'],
  [/run `muster add -f FILE` in its repository/, 'add the recipe in its repository'],
  [/: list its rollouts with `muster [^`]+`/, ''],
  [/with `muster rollout undo ([^`]+)`/, 'on the page of $1'],
]

/** An error about a recipe or an undo, without commands and flags. */
export const forConsole = (message: string) =>
  REMEDIES.reduce((text, [remedy, replacement]) => text.replace(remedy, replacement), message)
