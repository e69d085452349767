import { useMemo } from 'react'
import { ConfigFiles } from '../../components/ConfigFiles'
import type { AgentDetail, ConfigFile } from '../../gen/muster/v1/agents_pb'
import { diffTexts } from '../../model/diff'
import { inEffect } from '../../model/effective'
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
              <ConfigFiles label="Effective config" files={effective} />
            ) : (
              <Empty title="The agent reports no config" />
            )}
          </Card>
        </div>
      )}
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
