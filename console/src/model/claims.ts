import { ClaimLevel, ClaimSubject, type Claim } from '../gen/muster/v1/status_pb'
import { paths } from '../paths'
import type { Tone } from './status'

const TONES = new Map<ClaimLevel, Tone>([
  [ClaimLevel.ERROR, 'bad'],
  [ClaimLevel.INFO, 'info'],
  [ClaimLevel.OK, 'ok'],
  [ClaimLevel.REMARK, 'muted'],
])

/** A level that only a newer server knows is no good news. */
export const claimTone = ({ level }: Claim): Tone => TONES.get(level) ?? 'warn'

/** The page with the details. A family's picture shows the component and its error, so it comes first. */
export function claimPath({ subject, state, family, rollout }: Claim): string | undefined {
  if (family) return paths.family(family)

  switch (subject) {
    case ClaimSubject.AGENTS:
      return paths.agents({ state })
    case ClaimSubject.CLUSTER:
      return '/cluster'
    case ClaimSubject.CONNECT:
      return '/connect'
    case ClaimSubject.COVERAGE:
      return '/coverage?kind=missing'
    case ClaimSubject.DEFAULTS:
      return '/families'
    case ClaimSubject.USAGE:
      return paths.usage()
    case ClaimSubject.FLOWS:
      return '/flows'
    case ClaimSubject.LEAKS:
      return paths.leaks()
    case ClaimSubject.COMPLIANCE:
      return paths.compliance()
    case ClaimSubject.ROLLOUTS:
      return rollout ? paths.rollout(rollout) : '/rollouts'
    default:
      return undefined
  }
}
