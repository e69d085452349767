import { Link } from 'react-router'
import { AgentLinks } from '../../components/AgentLinks'
import { WAVE_COLUMNS } from '../../components/waveColumns'
import type { RolePreview, WavePreview } from '../../gen/muster/v1/families_pb'
import { count, plural } from '../../model/format'
import { withExamples } from '../../model/plan'
import { paths } from '../../paths'
import { DataTable, type Column } from '../../ui/DataTable'
import { Message } from '../../ui/Message'
import { Card, Facts } from '../../ui/Page'

const GROUPS: Column<WavePreview> = {
  header: 'Groups',
  layout: 'wrap',
  cell: ({ groups, groupExamples }) => groups > 0n && withExamples(groups, 'group', groupExamples),
}

export function RolePreviewCard({ role }: { role: RolePreview }) {
  const waves = role.waves.map((wave, index) => ({ ...wave, number: index + 1 }))
  const canaries = role.waves[0]?.examples ?? []
  const newcomers = plural(role.baselineAgents, 'agent')
  const baseline = role.defaultBaseline ? 'The default baseline (only local config files)' : "The role's baseline"
  return (
    <Card
      title={`Role ${role.role}`}
      flush
      aside={
        <>
          <code className="pill">{role.selector}</code>
          <Link to={paths.agents({ selector: role.selector })}>{plural(role.matched, 'matching agent')}</Link>
        </>
      }
    >
      <div className="card-body">
        <Facts
          facts={{
            'Example match': role.why && <Message text={role.why} />,
            Canaries: canaries.length > 0 && <AgentLinks uids={canaries} />,
            'A rollback delivers':
              role.baselineAgents > 0n
                ? `${baseline} to ${newcomers} with no earlier revision, and the earlier config to any others.`
                : "Each agent's earlier config.",
          }}
        />
      </div>
      {waves.length > 0 && (
        <DataTable
          stack
          label={`Waves of role ${role.role}`}
          rows={waves}
          rowId={({ number }) => String(number)}
          columns={[
            { header: 'Wave', cell: ({ number }) => number },
            { header: 'Agents', cell: ({ agents }) => <b>{count(agents)}</b> },
            ...(waves.some(({ groups }) => groups > 0n) ? [GROUPS] : []),
            ...WAVE_COLUMNS,
          ]}
        />
      )}
    </Card>
  )
}
