import type { ReactNode } from 'react'
import { AgentLinks } from '../../components/AgentLinks'
import { Effects } from '../../components/Effects'
import { LeakTests } from '../../components/LeakTests'
import { OverlayLinks } from '../../components/links'
import { RestartRisks } from '../../components/RestartRisks'
import { SettingChanges } from '../../components/SettingChanges'
import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import { count, plural, sum } from '../../model/format'
import { DataTable } from '../../ui/DataTable'
import { Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Stat } from '../../ui/Stat'
import { YamlEditor } from '../../ui/YamlEditor'
import { BeforeCanary } from './BeforeCanary'
import { DiffGroups } from './DiffGroups'
import { ExpectedDuration } from './ExpectedDuration'
import { OverlayPreviewCards } from './OverlayPreviewCards'
import { PreviewAddons } from './PreviewAddons'
import { RolePreviewCard } from './RolePreviewCard'

/** A whole preview without its controls: the change and its effects, then `children`, then reach and waves. */
export function PreviewDetails({ preview, children }: { preview: PreviewResponse; children?: ReactNode }) {
  const { overlay, schedule } = preview
  return (
    <>
      <BeforeCanary preview={preview} />
      <PreviewChanges preview={preview} />
      <RestartRisks risks={preview.restartRisks} />
      {children}
      <ExpectedDuration ms={preview.expectedDurationMs} />
      {overlay ? <OverlayPreviewCards preview={preview} overlay={overlay} /> : <FamilyPreviewCards preview={preview} />}
      {schedule.length > 0 && (
        <Card title="Order and rollback">
          <ul className="schedule">
            {schedule.map((step, index) => (
              <li key={index}>{step}</li>
            ))}
          </ul>
        </Card>
      )}
    </>
  )
}

/** Only what a rollout changes. An overlay that has no revision to compare with shows its manifest. */
export function PreviewChanges({ preview }: { preview: PreviewResponse }) {
  const { overlay, comparedRevision, settingChanges } = preview
  return (
    <div className="stack changes">
      <SettingChanges from={comparedRevision} changes={settingChanges} />
      {!overlay && <DiffGroups preview={preview} />}
      {overlay?.manifest && settingChanges.length === 0 && (
        <Card title="Manifest" flush>
          <YamlEditor label="Overlay manifest" initialText={overlay.manifest} />
        </Card>
      )}
      <Effects effects={preview.effects} />
    </div>
  )
}

function FamilyPreviewCards({ preview }: { preview: PreviewResponse }) {
  const { leftOut, overlays, newTokens } = preview
  return (
    <>
      {overlays.length > 0 && (
        <Notice tone="info" title="Delivered with overlays">
          <OverlayLinks overlays={overlays} />
        </Notice>
      )}
      {newTokens.length > 0 && (
        <Notice tone="info" title="Starting the rollout accepts these tokens">
          {newTokens
            .map(({ token, role, agents }) => `${token} for role ${role} (${plural(agents, 'agent')})`)
            .join(', ')}
        </Notice>
      )}
      <PreviewReach preview={preview} />
      <PreviewAddons addons={preview.addons} />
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
      {preview.roles.map((role) => (
        <RolePreviewCard key={role.role} role={role} />
      ))}
      <LeakTests tests={preview.tests} />
    </>
  )
}

function PreviewReach({ preview }: { preview: PreviewResponse }) {
  const { members, changed, leftOut, takeoverCounts } = preview
  return (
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
  )
}
