import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { ConfigChanges } from '../../components/ConfigChanges'
import { Effects } from '../../components/Effects'
import { Findings } from '../../components/Findings'
import { SettingChanges } from '../../components/SettingChanges'
import type { DiffRevisionsResponse, RevisionSummary } from '../../gen/muster/v1/families_pb'
import { parseUnified } from '../../model/diff'
import { parseRevision, revision } from '../../model/format'
import { DiffView } from '../../ui/DiffView'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Tabs, useTab } from '../../ui/Tabs'

const MODES = { text: 'Text', keys: 'Changed keys' }

interface Props {
  family: string
  stable: bigint
  to: bigint
  revisions: RevisionSummary[]
}

export function RevisionDiff({ family, stable, to, revisions }: Props) {
  const url = useUrlState()
  // A newer revision is compared with what runs, since the one before it may never have been delivered.
  const earlier = stable > 0n && stable < to ? stable : revisions.find(({ number }) => number < to)?.number
  const from = parseRevision(url.get('from')) || (earlier ?? to)
  const query = useApi(rpc.diffRevisions, { family, from, to }, { poll: POLL.never })
  const overlaysOf = (wanted: bigint) => revisions.find(({ number }) => number === wanted)?.overlays ?? []
  const [before, after] = [from, to].map(
    (number) =>
      overlaysOf(number)
        .map(({ name, version }) => `${name} ${revision(version)}`)
        .join(', ') || 'none',
  )
  // The text of a changed overlay is mostly generated, and only the keys can fold that.
  const modes = before === after ? MODES : { keys: MODES.keys, text: MODES.text }
  const mode = useTab('mode', modes)
  const options = revisions.map(({ number }): [string, string] => [String(number), revision(number)])

  if (revisions.length < 2) return <Empty title="Nothing to compare">This family has only one revision.</Empty>
  return (
    <>
      <div className="row between">
        <div className="inline-fields">
          <Select
            label="From"
            options={options}
            value={String(from)}
            onChange={(event) => url.set({ from: event.target.value })}
          />
          <Select
            label="To"
            options={options}
            value={String(to)}
            onChange={(event) => url.set({ from: String(from), revision: event.target.value })}
          />
        </div>
        <Tabs compact label="Diff format" param="mode" options={modes} />
      </div>
      {before !== after && (
        <p>
          Overlays: {before} → {after}
        </p>
      )}
      <Loaded query={query}>{(diff) => <Differences diff={diff} asText={mode === 'text'} />}</Loaded>
    </>
  )
}

function Differences({ diff, asText }: { diff: DiffRevisionsResponse; asText: boolean }) {
  const roles = diff.roles.filter(({ text, configChanges }) => text !== '' || configChanges.length > 0)
  if (roles.length === 0 && diff.settingChanges.length === 0) return <Empty title="No difference" />
  return (
    <>
      <Effects effects={diff.effects} />
      <Findings findings={diff.findings} />
      <SettingChanges from={diff.from} changes={diff.settingChanges} />
      {roles.map(({ role, text, configChanges }) => (
        <Card key={role} title={`Role ${role}`} flush>
          {asText ? (
            <DiffView label={`Changes to role ${role}`} lines={parseUnified(text)} />
          ) : (
            <ConfigChanges label={`Changes to role ${role}`} changes={configChanges} />
          )}
        </Card>
      ))}
    </>
  )
}
