import { Effects } from '../../components/Effects'
import { Findings } from '../../components/Findings'
import { RestartRisks } from '../../components/RestartRisks'
import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import { plural, sentence } from '../../model/format'
import { isBlocking, requirementText } from '../../model/preview'
import type { Review } from '../../model/review'
import { Notice } from '../../ui/Notice'
import { DiffGroups } from '../preview/DiffGroups'
import { ExpectedDuration } from '../preview/ExpectedDuration'

export function ReviewDetails({ review, warnings }: { review: Review; warnings: string[] }) {
  const { preview, refusals, findings } = review
  const obstacles = [...refusals.map(sentence), ...(preview ? obstaclesOf(preview, refusals) : [])]
  return (
    <>
      {obstacles.length > 0 && (
        <Notice tone="warn" title="This needs the full preview">
          {obstacles.join('\n')}
        </Notice>
      )}
      {preview && <DiffGroups preview={preview} />}
      {warnings.length > 0 && <Notice tone="warn">{warnings.map(sentence).join('\n')}</Notice>}
      {preview && <ExpectedDuration ms={preview.expectedDurationMs} />}
      <Findings findings={findings} />
      {preview && <Effects effects={preview.effects} />}
      {preview && <RestartRisks risks={preview.restartRisks} />}
    </>
  )
}

/** What keeps a preview from being routine. Refusals already name what blocks the start. */
function obstaclesOf(preview: PreviewResponse, refusals: string[]): string[] {
  const { family, requirements, conflicts, takeoverCounts, leftOut } = preview
  const isRefused = refusals.length > 0
  return [
    ...requirements.filter((it) => !(isRefused && isBlocking(it))).map((it) => requirementText(it, family)),
    ...(isRefused ? [] : conflicts.map((conflict) => `Matches two roles: ${conflict}`)),
    ...takeoverCounts.map((taken) => `Takes ${plural(taken.agents, 'agent')} from the family ${taken.family}`),
    ...leftOut.map(({ agents, why }) => `Leaves out ${plural(agents, 'agent')}: ${why}`),
  ]
}
