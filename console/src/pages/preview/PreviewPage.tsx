import { Link, useParams } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { AgentLinks } from '../../components/AgentLinks'
import { Findings } from '../../components/Findings'
import { LeakTests } from '../../components/LeakTests'
import { OverlayLinks } from '../../components/links'
import { SettingChanges } from '../../components/SettingChanges'
import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import { RequirementKind } from '../../gen/muster/v1/types_pb'
import { capitalize, count, plural, shortHash, sum, timestamp } from '../../model/format'
import { revisionOf } from '../../model/overlay'
import { isBlocking } from '../../model/preview'
import { paths } from '../../paths'
import { DataTable } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Stat } from '../../ui/Stat'
import { DiffGroups } from './DiffGroups'
import { OverlayPreviewCards } from './OverlayPreviewCards'
import { PreviewActions, PreviewOptions } from './PreviewControls'
import { RolePreviewCard } from './RolePreviewCard'

export default function PreviewPage() {
  const { id = '' } = useParams()
  const query = useApi(rpc.getPreview, { id }, { poll: POLL.never })
  const { data } = query
  return (
    <Page
      title={
        data
          ? `Preview of ${data.request?.back ? 'rollback to ' : ''}${revisionOf(data.family, data.revision)}`
          : 'Preview'
      }
      parent={
        data
          ? { label: data.family, to: paths.family(data.family, { revision: data.revision }) }
          : { label: 'Families', to: '/families' }
      }
      description={
        data &&
        `Revision hash ${shortHash(data.revisionHash)}, for the fleet as it was at ${timestamp(data.createdMs)}.`
      }
      actions={data && <PreviewActions preview={data} />}
    >
      <Loaded query={query}>{(preview) => <Preview preview={preview} />}</Loaded>
    </Page>
  )
}

function Preview({ preview }: { preview: PreviewResponse }) {
  const { members, takeoverCounts, conflicts, overlay } = preview
  // Blocked families have their causes in the table of families.
  const requirements = preview.requirements.filter(({ kind }) => kind !== RequirementKind.BLOCKED_FAMILY)
  return (
    <>
      <PreviewOptions preview={preview} />
      {requirements.map((requirement, index) => (
        <Notice key={index} tone={isBlocking(requirement) ? 'bad' : 'info'}>
          {requirement.kind === RequirementKind.OPEN_ROLLOUT ? (
            <>
              This {overlay ? 'overlay' : 'family'} has an{' '}
              <Link to={paths.family(preview.family, { tab: 'rollouts' })}>open rollout</Link>. Finish it, roll it back,
              or choose above how to replace it.
            </>
          ) : (
            capitalize(requirement.message)
          )}
        </Notice>
      ))}
      {conflicts.length > 0 && (
        <Notice tone="bad" title="Agents match two roles">
          {conflicts.join('\n')}
        </Notice>
      )}
      {takeoverCounts.map(({ family, agents }) => (
        <Notice key={family} tone="warn">
          This rollout takes {plural(agents, 'agent')} from the family {family}.
        </Notice>
      ))}
      {members > preview.reachLimit && (
        <Notice tone="warn">
          This rollout reaches {plural(members, 'agent')}, above the reach limit of {count(preview.reachLimit)}. Check
          the selectors.
        </Notice>
      )}
      <Findings findings={preview.findings} />
      {overlay ? <OverlayPreviewCards preview={preview} overlay={overlay} /> : <FamilyPreviewCards preview={preview} />}
      {preview.schedule.length > 0 && (
        <Card title="Order and rollback">
          <ul className="schedule">
            {preview.schedule.map((step, index) => (
              <li key={index}>{step}</li>
            ))}
          </ul>
        </Card>
      )}
    </>
  )
}

function FamilyPreviewCards({ preview }: { preview: PreviewResponse }) {
  const { members, changed, leftOut, takeoverCounts, overlays } = preview
  return (
    <>
      {overlays.length > 0 && (
        <Notice tone="info" title="Delivered with overlays">
          <OverlayLinks overlays={overlays} />
        </Notice>
      )}
      <div className="stats">
        <Stat label="Members" value={members} note={`${count(preview.owned)} owned now`} />
        <Stat label="Changed" value={changed} tone="info" note="get a new config" />
        <Stat label="Unchanged" value={members - changed} note="are sent nothing" />
        <Stat
          label="Left out"
          value={sum(leftOut.map(({ agents }) => agents))}
          tone="warn"
          note={`${count(preview.absent)} absent`}
        />
        <Stat
          label="Taken over"
          value={sum(takeoverCounts.map(({ agents }) => agents))}
          tone="warn"
          note="from other families"
        />
        <Stat
          label="Waves"
          value={BigInt(preview.roles.flatMap(({ waves }) => waves).length)}
          note={`in ${plural(preview.roles.length, 'role')}`}
        />
      </div>
      {leftOut.length > 0 && (
        <Card title="Left out" flush>
          <DataTable
            stack
            label="Left out"
            rows={leftOut}
            rowId={(_, index) => String(index)}
            columns={[
              { header: 'Reason', layout: 'wrap', cell: ({ why }) => why },
              { header: 'Agents', layout: 'number', cell: ({ agents }) => count(agents) },
              { header: 'Examples', layout: 'wrap', cell: ({ examples }) => <AgentLinks uids={examples} /> },
            ]}
          />
        </Card>
      )}
      <LeakTests tests={preview.tests} />
      <SettingChanges from={preview.comparedRevision} changes={preview.settingChanges} />
      <DiffGroups preview={preview} />
      {preview.roles.map((role) => (
        <RolePreviewCard key={role.role} role={role} />
      ))}
    </>
  )
}
