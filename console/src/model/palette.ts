import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { paths } from '../paths'
import { overlayName } from './overlay'
import { rolloutTitle, verbBlocker, verbLabel, verbsOf } from './rollout'
import { rolloutStatus } from './status'

export interface PaletteEntry {
  label: string
  note: string
  to: string
  /** Found like the label, but not shown. */
  alias?: string
  /** Names the action whose dialog opens at `to`. */
  command?: string
  permission?: Permission
  wholeFleet?: boolean
}

export const COMMANDS: PaletteEntry[] = [
  { label: 'New family', to: paths.newFamily(), permission: Permission.EDIT },
  { label: 'New overlay', to: paths.newOverlay(), permission: Permission.EDIT, wholeFleet: true },
  { label: 'New plan', to: paths.newPlan(), permission: Permission.EDIT, wholeFleet: true },
  { label: 'New policy', to: paths.newPolicy(), permission: Permission.EDIT, wholeFleet: true },
  { label: 'Set freeze', to: '/freezes', command: 'freeze', permission: Permission.FREEZE },
  { label: 'Export the audit log', to: paths.audit(), command: 'export', wholeFleet: true },
].map((entry) => ({ ...entry, note: 'Command' }))

/** A rollout, and the verbs that its state allows. */
export function rolloutEntries(rollout: Rollout): PaletteEntry[] {
  const name = rolloutTitle(rollout)
  const to = paths.rollout(rollout.id)
  const verbs = verbsOf(rollout).filter((verb) => !verbBlocker(rollout, verb))
  return [
    { label: name, alias: rollout.id, note: `Rollout, ${rolloutStatus(rollout.rolloutState).label}`, to },
    ...verbs.map((command) => ({
      label: `${verbLabel(rollout, command)} ${name}`,
      alias: rollout.id,
      note: 'Command',
      to,
      command,
      permission: Permission.MOVE_ROLLOUT,
      wholeFleet: overlayName(rollout.family) !== undefined,
    })),
  ]
}

/** The entries that have every word of `text`, with an exact match first. */
export function matching(entries: PaletteEntry[], text: string): PaletteEntry[] {
  const wanted = text.trim().toLowerCase()
  const isExact = ({ label }: PaletteEntry) => Number(label.toLowerCase() === wanted)
  return entries
    .filter(({ label, alias = '' }) =>
      wanted.split(/\s+/).every((word) => `${label} ${alias}`.toLowerCase().includes(word)),
    )
    .sort((a, b) => isExact(b) - isExact(a))
}
