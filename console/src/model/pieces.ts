import type { ConfigFile } from '../gen/muster/v1/agents_pb'
import { PieceKind, type Piece } from '../gen/muster/v1/authoring_pb'
import { rate } from './usage'

/** In the order in which records pass them. `verb` says what the rate counts. */
const KINDS = [
  { kind: PieceKind.SOURCE, label: 'Source', verb: 'received' },
  { kind: PieceKind.FILTER, label: 'Filter', verb: 'dropped' },
  { kind: PieceKind.BACKEND, label: 'Backend', verb: 'sent' },
]

const kindOf = ({ kind }: Piece) => KINDS.find((candidate) => candidate.kind === kind)

export const kindLabel = (piece: Piece) => kindOf(piece)?.label ?? 'Add-on'

/** `undefined` if the piece is not measured. */
export function rateLabel(piece: Piece): string | undefined {
  const verb = kindOf(piece)?.verb
  return verb && piece.recordsPerSecond !== undefined ? `${rate(piece.recordsPerSecond)} ${verb}` : undefined
}

/** A role's sources, filters and backends, and then its other add-ons. */
export function piecesOf(pieces: Piece[], role: string): Piece[] {
  const own = pieces.filter((piece) => piece.role === role)
  return [...KINDS, undefined].flatMap((kind) => own.filter((piece) => kindOf(piece) === kind))
}

const ADDON_FILE = /^~muster-addon\.(.+)\.[^.]+\.yaml$/

/** The name of the add-on that a file of a role belongs to. */
export const addonOf = ({ name }: Pick<ConfigFile, 'name'>) => ADDON_FILE.exec(name)?.[1]
