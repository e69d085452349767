import { expect, test } from 'vitest'
import { forConsole } from './remedies'

test.each([
  ['pass `--family a/b` (1 agent) or `--family c/d` (2 agents)', 'set Family to `a/b` (1 agent) or `c/d` (2 agents)'],
  ['pass `--family a/b` without a selector', 'clear the filters and the selection, and set Family to `a/b`'],
  ['pass `--backend a` or `--backend b` or `--backend c`', 'set Backend to `a` or `b` or `c`'],
  ['choose some with `--backend`', 'set Backend to one exporter or pipeline'],
  ['pass one of its exporters or pipelines to `--backend`', 'set Backend to one of its exporters or pipelines'],
  ['pass another `--name`, or `--replace` to overwrite it', 'enter another name, or tick Replace'],
  ['`path` needs an answer: pass `--set path=VALUE` (a glob)', '`path` needs an answer (a glob)'],
  ['pass a selector and a family for which `muster agents list` shows some', 'change the filters'],
  ['create one with `muster families import`', 'create one on the Families page'],
  ['pass its manifest to `-f`, in that repository', 'make the change in its repository'],
  ['pass `--replace` to bring it up to date', 'tick Replace to bring it up to date'],
  ['no change to undo: list its rollouts with `muster rollout list --family a`', 'no change to undo'],
  ['undo that one with `muster rollout undo web`', 'undo that one on the page of web'],
  [
    'pass `--revision 7` to roll it out with this change, or `--revision 6` to leave it out',
    'set Revision to 7 to roll it out with this change, or set Revision to 6 to leave it out',
  ],
  ['family a would take 2 agents: to confirm, start the rollout with --reach 9', 'family a would take 2 agents'],
  ['`--name` is not a port', '`--name` is not a port'],
])('%s', (message, shown) => expect(forConsole(message)).toBe(shown))
