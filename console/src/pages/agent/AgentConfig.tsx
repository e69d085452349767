import { useMemo, useState } from 'react'
import { ConfigFiles } from '../../components/ConfigFiles'
import type { AgentDetail, ConfigFile } from '../../gen/muster/v1/agents_pb'
import { diffTexts } from '../../model/diff'
import { inEffect } from '../../model/effective'
import { foldKeys, overlayProcessors } from '../../model/generated'
import { normalize } from '../../model/yaml'
import { DiffView } from '../../ui/DiffView'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Tabs, useTab } from '../../ui/Tabs'

const MODES = { sides: 'Side by side', diff: 'Diff' }

const joined = (files: ConfigFile[]) => files.map(({ body }) => normalize(body)).join('---\n')

export function AgentConfig({ detail: { delivered, effective } }: { detail: AgentDetail }) {
  const mode = useTab('mode', MODES)
  return (
    <>
      <div className="row between">
        <p className="muted">
          The Supervisor and component defaults add settings to the effective config. Those are not drift.
        </p>
        <Tabs compact label="Comparison" param="mode" options={MODES} />
      </div>
      {mode === 'diff' ? (
        <Comparison delivered={delivered} effective={effective} />
      ) : (
        <div className="grid-2 top">
          <Card title="Delivered" aside="What Muster sent last" flush>
            {delivered.length > 0 ? (
              <ConfigFiles label="Delivered config" files={delivered} />
            ) : (
              <Empty title="Nothing has been delivered" />
            )}
          </Card>
          <Card title="Effective" aside="What the agent reports" flush>
            {effective.length > 0 ? (
              <Effective delivered={delivered} effective={effective} />
            ) : (
              <Empty title="The agent reports no config" />
            )}
          </Card>
        </div>
      )}
    </>
  )
}

function Effective({ delivered, effective }: Pick<AgentDetail, 'delivered' | 'effective'>) {
  const [isWhole, setWhole] = useState(false)
  const generated = useMemo(() => overlayProcessors(delivered), [delivered])
  const files = isWhole ? effective : effective.map((file) => ({ ...file, body: foldKeys(file.body, generated) }))
  return (
    <>
      {generated.length > 0 && (
        <p className="file-name row between">
          The overlays' processors are {isWhole ? 'shown' : 'folded'}.
          <button type="button" className="link" onClick={() => setWhole(!isWhole)}>
            {isWhole ? 'Fold them' : 'Show them'}
          </button>
        </p>
      )}
      <ConfigFiles label="Effective config" files={files} />
    </>
  )
}

function Comparison({ delivered, effective }: Pick<AgentDetail, 'delivered' | 'effective'>) {
  const lines = useMemo(() => diffTexts(joined(delivered), joined(inEffect(effective))), [delivered, effective])
  return (
    <Card title="Delivered → effective" aside="Keys are sorted and comments removed" flush>
      <DiffView label="Differences between the delivered and the effective config" lines={lines} />
    </Card>
  )
}
