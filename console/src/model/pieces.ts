import type { ConfigFile } from '../gen/muster/v1/agents_pb'
import { PieceKind, type Piece } from '../gen/muster/v1/authoring_pb'
import type { Component } from './pipeline'

const KIND_OF_COMPONENT = {
  receiver: PieceKind.SOURCE,
  processor: PieceKind.FILTER,
  exporter: PieceKind.BACKEND,
  connector: undefined,
}

/** The source, filter or backend that a component is, or belongs to. */
export const pieceOf = (pieces: Piece[], { kind, name }: Pick<Component, 'kind' | 'name'>) =>
  pieces.find((piece) => piece.kind === KIND_OF_COMPONENT[kind] && piece.components.includes(name))

const ADDON_FILE = /^~muster-addon\.(.+)\.[^.]+\.yaml$/

/** The name of the add-on that a file of a role belongs to. */
export const addonOf = ({ name }: Pick<ConfigFile, 'name'>) => ADDON_FILE.exec(name)?.[1]
