import type { ReactNode } from 'react'
import { Link } from 'react-router'
import type { Piece } from '../../gen/muster/v1/authoring_pb'
import { kindLabel, rateLabel } from '../../model/pieces'
import { paths } from '../../paths'
import type { Column } from '../../ui/DataTable'
import { LongTable } from '../../ui/LongTable'

interface Props {
  family: string
  role: string
  pieces: Piece[]
  /** Unset for a revision that the agents do not run, which has no rates either. */
  action?: (piece: Piece) => ReactNode
}

/** The sources, filters and backends of one role. */
export function PieceTable({ family, role, pieces, action }: Props) {
  if (pieces.length === 0) return null

  const agents = ({ selector }: Piece) =>
    selector && selector !== '*' ? (
      <Link to={paths.agents({ family: `${family}/${role}`, selector })}>
        <code>{selector}</code>
      </Link>
    ) : (
      'All'
    )
  const columns: Column<Piece>[] = [
    { header: 'Name', cell: ({ name }) => name },
    { header: 'Kind', cell: kindLabel },
    { header: 'Agents', layout: 'wrap', cell: agents },
  ]
  if (pieces.some(({ follows }) => follows.length > 0))
    columns.push({ header: 'Follows', cell: ({ follows }) => follows.join(', ') })
  if (action) {
    columns.push(
      {
        header: 'Records',
        layout: 'number',
        cell: (piece) => rateLabel(piece) ?? <span className="muted">not measured</span>,
      },
      { header: 'Actions', layout: 'actions', cell: action },
    )
  }

  return (
    <LongTable
      label={`Sources, filters and backends of role ${role}`}
      rows={pieces}
      rowId={({ key }) => key}
      columns={columns}
    />
  )
}
