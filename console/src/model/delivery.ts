import { DifferenceResult, type QueueLoss, type Rollout } from '../gen/muster/v1/rollouts_pb'
import type { ListBacklogsResponse } from '../gen/muster/v1/usage_pb'
import { capitalize, plural, printable } from './format'
import type { Status, Tone } from './status'

const BACKLOGS_NAMED = 5

export function describeLoss(loss: QueueLoss): Status | undefined {
  const text = loss.summary
  if (!text) return undefined
  if (loss.records + loss.estimatedRecords > 0n) return { label: `Data lost: ${text}`, tone: 'bad' }
  if (loss.unknownAgents > 0n) return { label: `Data loss unknown: ${text}`, tone: 'info' }
  return { label: text, tone: 'muted' }
}

const RESULTS: Partial<Record<DifferenceResult, [string, Tone]>> = {
  [DifferenceResult.ACCEPTED]: [', accepted', 'info'],
  [DifferenceResult.ASKS]: [', not explained', 'warn'],
  [DifferenceResult.FAILS]: [', fails the check', 'bad'],
}

/** A rollout of an earlier release has only volumes. */
export function describeDifferences({ comparison, volumeChanges, roles }: Rollout): Status[] {
  const line = (text: string, tone: Tone): Status => ({ label: printable(capitalize(text)), tone })
  if (!comparison) return volumeChanges.map(({ summary }) => line(summary, 'info'))
  if (comparison.summary) return [line(comparison.summary, 'muted')]

  return comparison.differences.map(({ summary, agents, role, result }) => {
    const [note, tone] = RESULTS[result] ?? ['', 'info']
    const ofRole = role && roles.length > 1 ? ` of role ${role}` : ''
    return line(`${summary} (${plural(agents, 'agent')}${ofRole}${note})`, tone)
  })
}

/** A backlog is never empty, so 0 means that its size is unknown. */
const size = (records: bigint) => (records > 0n ? ` (about ${plural(records, 'record')})` : '')

export function describeBacklogs({ backlogs, agents, records }: ListBacklogsResponse) {
  if (agents === 0n) return undefined
  const lines = backlogs
    .slice(0, BACKLOGS_NAMED)
    .map((it) => `${it.name}: ${it.exporters.join(', ')}${size(it.records)}`)
  const more = Number(agents) - lines.length
  if (more > 0) lines.push(`and ${plural(more, 'more agent')}`)
  return {
    title: `A restart or stop would drop the backlog in memory of ${plural(agents, 'agent')}${size(records)}`,
    lines,
  }
}

/** The IDs of the rollouts whose agents a rollback restarts. */
export const rolledBackWith = ({ id, supersedes, overlay }: Rollout) =>
  [id, supersedes, ...(overlay?.families ?? []).map((it) => it.rollout)].filter(Boolean)
