import { Link } from 'react-router'
import type { GapGroup } from '../gen/muster/v1/overlay_types_pb'
import { capitalize, count } from '../model/format'
import { causeStatus } from '../model/status'
import { paths } from '../paths'
import { Badge } from '../ui/Badge'
import type { Column } from '../ui/DataTable'
import { LongTable } from '../ui/LongTable'
import { Message } from '../ui/Message'
import { FamilyLink, RuleLink } from './links'

const COLUMNS: Column<GapGroup>[] = [
  { header: 'Cause', cell: ({ cause }) => <Badge {...causeStatus(cause)} /> },
  { header: 'Rule', cell: ({ rule }) => <RuleLink rule={rule} /> },
  { header: 'Family', cell: ({ family }) => (family ? <FamilyLink name={family} /> : '–') },
  { header: 'Agents', layout: 'number', cell: ({ agents }) => count(agents) },
  {
    header: 'Examples',
    layout: 'wrap',
    cell: ({ examples, detail }) => (
      <>
        <span className="inline-list">
          {examples.map((name, index) => (
            <Link key={index} to={paths.agents({ text: name })}>
              {name}
            </Link>
          ))}
        </span>
        <span className="block muted">
          <Message text={capitalize(detail)} />
        </span>
      </>
    ),
  },
]

/** Agents that do not follow an overlay or a policy, by cause. */
export function GapGroups({ label, groups }: { label: string; groups: GapGroup[] }) {
  return <LongTable label={label} rows={groups} rowId={(_, index) => String(index)} columns={COLUMNS} />
}
