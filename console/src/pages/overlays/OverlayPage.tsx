import { Link, useParams } from 'react-router'
import { useDenial, useFleetEditDenial, useReadsFleet } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { LeakVerdicts } from '../../components/LeakVerdicts'
import { FamilyLink } from '../../components/links'
import { RevisionList } from '../../components/RevisionList'
import { usePreview } from '../../components/usePreview'
import type { Adoption, Overlay } from '../../gen/muster/v1/overlays_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { count, parseRevision, revision as revisionLabel } from '../../model/format'
import { overlayKey } from '../../model/overlay'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { Button, LinkButton } from '../../ui/Button'
import { TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { LastRollout } from './LastRollout'
import { VersionView } from './VersionView'

export default function OverlayPage() {
  const { name = '' } = useParams()
  const url = useUrlState()
  const requested = parseRevision(url.get('version'))
  const query = useApi(rpc.getOverlay, { name, version: requested }, { keepPrevious: true })
  const readsFleet = useReadsFleet()
  const last = useApi(rpc.listRollouts, { family: overlayKey(name), pageSize: 1 }, { enabled: readsFleet }).data
    ?.rollouts[0]
  const overlay = query.data?.overlay
  const number = requested || (overlay?.latest ?? 0n)
  const rollout = overlay?.rollout || last?.id
  const shown = query.isPlaceholderData ? undefined : query.data?.versions.find((summary) => summary.number === number)

  return (
    <Page
      title={name}
      parent={{ label: 'Overlays', to: '/overlays' }}
      status={
        overlay && (
          <>
            <Badge tone={overlay.stable > 0n ? 'ok' : 'muted'} label={`stable: ${revisionLabel(overlay.stable)}`} />
            {overlay.owner && <Badge tone="muted" label={`team: ${overlay.owner}`} />}
            {overlay.source && <Badge tone="muted" label={`Git: ${overlay.source}`} />}
          </>
        )
      }
      actions={
        overlay && (
          <Actions overlay={overlay} shown={number} isRemoval={shown !== undefined && query.data?.manifest === ''} />
        )
      }
    >
      <LeakVerdicts overlay={name} />
      <Loaded query={query}>
        {(detail) => (
          <div className="with-aside">
            <div className="stack">
              {overlay?.deleting && !overlay.rollout && (
                <Notice tone="warn" title="The deletion is not rolled out">
                  Families keep the overlay until you preview and roll out {revisionLabel(overlay.latest)}.
                </Notice>
              )}
              {rollout && readsFleet && <LastRollout id={rollout} />}
              {rollout && !readsFleet && (
                <Notice tone="info" title="This overlay has an open rollout">
                  When it reaches one of your families, that part appears under <Link to="/rollouts">Rollouts</Link>.
                </Notice>
              )}
              {shown && <VersionView name={name} summary={shown} detail={detail} />}
            </div>
            <div className="stack">
              <RevisionList
                revisions={detail.versions}
                current={number}
                href={(other) => url.href({ version: String(other) })}
              />
              <Adoptions families={detail.families} />
            </div>
          </div>
        )}
      </Loaded>
    </Page>
  )
}

function Actions({ overlay, shown, isRemoval }: { overlay: Overlay; shown: bigint; isRemoval: boolean }) {
  const { name, stable, latest, source, rollout, deleting } = overlay
  const preview = usePreview()
  const url = useUrlState()
  const back = shown < stable
  const removed = deleting || (isRemoval && shown === latest) ? 'The latest revision removes the overlay.' : undefined
  const open = rollout ? `Rollout ${rollout} is open.` : undefined
  return (
    <>
      <Action
        label="Delete"
        variant="danger"
        title={`Delete the overlay ${name}`}
        description="Stores a revision that selects no family. Families keep the overlay until you roll that revision out."
        permission={Permission.EDIT}
        wholeFleet
        disabledReason={source ? `The source ${source} owns this overlay.` : (removed ?? open)}
        run={async ({ value, idempotencyKey }) => {
          await call(rpc.deleteOverlay, { name, reason: value('reason'), idempotencyKey })
          url.set({ version: '' })
          return `Stored the removal of ${name}.`
        }}
      >
        <TextField label="Reason" name="reason" required autoFocus />
      </Action>
      <LinkButton to={paths.editOverlay(name)} disabledReason={useFleetEditDenial() ?? removed}>
        Edit
      </LinkButton>
      <Button
        variant="primary"
        disabledReason={useDenial(undefined, true) ?? preview.busyReason}
        onClick={() => preview.open({ family: overlayKey(name), revision: shown, back })}
      >
        {back ? 'Preview rollback to' : 'Preview'} {revisionLabel(shown)}
      </Button>
    </>
  )
}

function Adoptions({ families }: { families: Adoption[] }) {
  const adopted = families.filter((family) => family.version > 0n).length
  return (
    <Card title="Delivered to" aside={`${count(adopted)} of ${count(families.length)}`} flush>
      <LongTable
        label="Delivered to"
        rows={families.toSorted((a, b) => Number(a.version - b.version))}
        rowId={({ family }) => family}
        empty={<Empty title="It selects no family with a stable revision" />}
        columns={[
          { header: 'Family', layout: 'wrap', cell: ({ family }) => <FamilyLink name={family} /> },
          { header: 'Revision', cell: (family) => revisionLabel(family.version) },
        ]}
      />
    </Card>
  )
}
