import { useState } from 'react'
import { Link } from 'react-router'
import { useFleetEditDenial } from '../../api/caller'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { RolloutLink } from '../../components/links'
import type { Overlay } from '../../gen/muster/v1/overlays_pb'
import { count, revision } from '../../model/format'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { LinkButton } from '../../ui/Button'
import type { Column } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Empty, Notice } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { RenderAction } from './RenderAction'

const COLUMNS: Column<Overlay>[] = [
  { header: 'Overlay', cell: ({ name }) => <Link to={paths.overlay(name)}>{name}</Link> },
  { header: 'Team', cell: ({ owner }) => owner },
  { header: 'Stable', cell: ({ stable }) => revision(stable) },
  {
    header: 'Latest',
    cell: ({ latest, deleting }) => (
      <>
        {revision(latest)} {deleting && <Badge tone="warn" label="removal" />}
      </>
    ),
  },
  { header: 'Selected families', layout: 'number', cell: ({ selected }) => count(selected) },
  { header: 'Families that have it', layout: 'number', cell: ({ adopted }) => count(adopted) },
  { header: 'Open rollout', cell: ({ rollout }) => rollout && <RolloutLink id={rollout} /> },
  { header: 'Git source', cell: ({ source }) => source },
]

export default function OverlaysPage() {
  const query = useApi(rpc.listOverlays, {})
  const [notes, setNotes] = useState<string[]>([])
  return (
    <Page
      title="Overlays"
      description="An overlay adds components to many families. Their teams cannot remove it."
      actions={
        <>
          <RenderAction onNotes={setNotes} />
          <LinkButton variant="primary" to={paths.newOverlay()} disabledReason={useFleetEditDenial()}>
            New overlay
          </LinkButton>
        </>
      }
    >
      {notes.length > 0 && (
        <Notice tone="warn" title="About the rendered file">
          {notes.join('\n')}
        </Notice>
      )}
      <div className="card">
        <Loaded query={query}>
          {({ overlays }) => (
            <LongTable
              label="Overlays"
              rows={overlays}
              rowId={({ name }) => name}
              columns={COLUMNS}
              empty={
                <Empty title="No overlays yet">
                  A new overlay starts from one that masks email addresses, card numbers and credentials.
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}
