import type { RestartRisk } from '../gen/muster/v1/change_types_pb'
import { capitalize } from '../model/format'
import { Notice } from '../ui/Notice'

const SHOWN = 5

/** Where restarts can lose or repeat records. `taken` is for a rollout that has begun. Renders nothing without risks. */
export function RestartRisks({ risks, taken = false }: { risks: RestartRisk[]; taken?: boolean }) {
  if (risks.length === 0) return null
  const title = taken
    ? 'Restarts may have skipped or repeated an unknown number of records'
    : 'Restarting these collectors can skip or repeat records'
  return (
    <Notice tone={taken ? 'muted' : 'warn'} title={title}>
      <RiskList risks={risks.slice(0, SHOWN)} />
      {risks.length > SHOWN && (
        <details>
          <summary>{risks.length - SHOWN} more</summary>
          <RiskList risks={risks.slice(SHOWN)} />
        </details>
      )}
    </Notice>
  )
}

function RiskList({ risks }: { risks: RestartRisk[] }) {
  return (
    <ul>
      {risks.map(({ family, role, text }, index) => {
        const place = [family && `family ${family}`, role && `role ${role}`].filter(Boolean).join(', ')
        return <li key={index}>{capitalize(place ? `${place}: ${text}` : text)}</li>
      })}
    </ul>
  )
}
