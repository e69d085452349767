import { ConfigChanges } from '../../components/ConfigChanges'
import { GapGroups } from '../../components/GapGroups'
import { LeakTests } from '../../components/LeakTests'
import { FamilyLink } from '../../components/links'
import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import type { FamilyPreview, OverlayPreview } from '../../gen/muster/v1/overlay_types_pb'
import { capitalize, count, plural, sum } from '../../model/format'
import { blockedFamilies, withStages } from '../../model/preview'
import { Badge } from '../../ui/Badge'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty, Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Stat } from '../../ui/Stat'

export function OverlayPreviewCards({ preview, overlay }: { preview: PreviewResponse; overlay: OverlayPreview }) {
  const { families, stages, escapes, excluded, removal } = overlay
  const blocked = blockedFamilies(preview).length
  return (
    <>
      {removal && <Notice tone="warn">This rollout removes the overlay from every family.</Notice>}
      {blocked > 0 && (
        <Notice tone="warn" title={`${plural(blocked, 'family', 'families')} cannot get the overlay`}>
          Fix the causes below, or start without them. The certificate names each skipped family.
        </Notice>
      )}
      <div className="stats">
        <Stat
          label="Families"
          value={BigInt(families.length - blocked)}
          note={`${count(excluded.length)} not selected`}
        />
        <Stat label="Stages" value={BigInt(stages.length)} note="one after another" />
        <Stat label="Blocked" value={BigInt(blocked)} tone="bad" note="cannot get the overlay" />
        <Stat label="Members" value={preview.members} note="connected agents" />
        <Stat label="Changed" value={preview.changed} tone="info" note="get a new config" />
        <Stat
          label="Not covered"
          value={sum(escapes.map(({ agents }) => agents))}
          tone="warn"
          note="agents would lack it"
        />
      </div>
      <Card title="Families" aside={excluded.length > 0 && `Not selected: ${excluded.join(', ')}`} flush>
        <LongTable
          label="Families"
          rows={withStages(overlay)}
          rowId={({ family }) => family}
          empty={<Empty title="No family needs a change" />}
          columns={[
            { header: 'Stage', cell: ({ stage }) => stage ?? <Badge tone="bad" label="blocked" /> },
            { header: 'Family', cell: ({ family }) => <FamilyLink name={family} /> },
            { header: 'Team', cell: ({ owner }) => owner },
            {
              header: 'Changed agents',
              layout: 'number',
              cell: ({ changed, agents }) => `${count(changed)} / ${count(agents)}`,
            },
            { header: 'Changes', layout: 'wrap', cell: (family) => <Changes family={family} /> },
          ]}
        />
      </Card>
      <LeakTests tests={preview.tests} />
      {escapes.length > 0 && (
        <Card title="Not covered" aside="Agents that would not get the overlay" flush>
          <GapGroups label="Not covered" groups={escapes} />
        </Card>
      )}
      {overlay.limits && <small className="muted">Limits: {overlay.limits}.</small>}
    </>
  )
}

function Changes({ family: { family, blocked, waitsFor, roles } }: { family: FamilyPreview }) {
  if (blocked) return <Message text={capitalize(blocked)} />
  const inPipelines = roles.filter(({ changes }) => changes.length > 0)
  return (
    <>
      {waitsFor && (
        <p>
          <Badge tone="warn" label="waits" /> <Message text={capitalize(waitsFor)} />
        </p>
      )}
      {roles.length > 0 && inPipelines.length === 0 && <span className="muted">Only the overlay's own components</span>}
      {inPipelines.map(({ role, changes }) => (
        <details key={role}>
          <summary>
            Role {role}: {plural(changes.length, 'change')}
          </summary>
          <ConfigChanges label={`Changes to role ${role} of ${family}`} changes={changes} />
        </details>
      ))}
    </>
  )
}
