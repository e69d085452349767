import { X } from 'lucide-react'
import { call, rpc } from '../../api/client'
import { PieceKind, type Piece } from '../../gen/muster/v1/authoring_pb'
import type { Family } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { Action, type Submission } from '../../ui/Action'
import { chosenRevision, PlanField, RevisionField } from './ChangeFields'
import type { Propose } from './useProposal'

/** Why a source, filter or backend cannot be added to the family or removed from it now. */
export function changeBlocker({ source, rollout }: Family): string | undefined {
  if (source) return `The Git source ${source} owns this family. Change it in its repository.`
  return rollout ? 'The family has an open rollout. Wait for it, or undo it.' : undefined
}

interface Props {
  family: Family
  piece: Piece
  /** All of its role. */
  pieces: Piece[]
  propose: Propose
}

/** Previews a family without one source, filter or backend. */
export function RemovePiece({ family, piece, pieces, propose }: Props) {
  const isOnlyBackend =
    piece.kind === PieceKind.BACKEND && pieces.filter(({ kind }) => kind === piece.kind).length === 1
  const role = `${family.name}/${piece.role}`

  async function preview({ value }: Submission) {
    const rendered = await call(rpc.renderRemoval, { name: piece.key, family: role, revision: chosenRevision(value) })
    if (!rendered.changed) return `${role} does not have ${piece.name}.`

    await propose('Remove', { ...rendered, name: piece.name }, value('plan'))
    return undefined
  }

  return (
    <Action
      label={`Remove ${piece.name}`}
      icon={<X aria-hidden />}
      variant="quiet"
      submitLabel="Preview"
      title={`Remove ${piece.name}`}
      description={`Takes it out of ${role}. Nothing is saved or delivered until you confirm the preview.`}
      permission={Permission.EDIT}
      disabledReason={
        changeBlocker(family) ?? (isOnlyBackend ? 'This is the only backend. Add another first.' : undefined)
      }
      run={preview}
    >
      <PlanField />
      <RevisionField />
    </Action>
  )
}
