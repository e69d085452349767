import { useIsCaller } from '../../api/caller'
import { call, rpc } from '../../api/client'
import type { WavePreview } from '../../gen/muster/v1/families_pb'
import type { Counts, RoleRollout, Rollout, WaveRollout } from '../../gen/muster/v1/rollouts_pb'
import { CheckKind, Outcome, Permission, WaveState } from '../../gen/muster/v1/types_pb'
import { checkStatus, waveChecks, type WaveCheck } from '../../model/evidence'
import { capitalize, duration, plural } from '../../model/format'
import { checkLabel, gateLabel, withExamples } from '../../model/plan'
import { describeVerdict } from '../../model/reasons'
import { buckets, isOpen, NOT_BEGUN, passEvidence, takesAnswers } from '../../model/rollout'
import { outcomeStatus, roleStatus, waveStatus } from '../../model/status'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { TextField } from '../../ui/fields'
import { Message } from '../../ui/Message'
import { Legend, Meter } from '../../ui/Meter'
import { Card } from '../../ui/Page'
import { Evidence } from './Evidence'
import { useBoundPreview } from './useRollout'

export function RoleWaves({ rollout, role }: { rollout: Rollout; role: RoleRollout }) {
  // Only the preview names each wave's groups. It no longer applies if the rollout has other waves.
  const planned = useBoundPreview(rollout).data?.roles.find((it) => it.role === role.role)?.waves
  const previewed = planned?.length === role.waves.length ? planned : []
  return (
    <Card
      title={`Role ${role.role}`}
      flush
      aside={
        <>
          {plural(role.members, 'member')}
          <Badge {...roleStatus(role.roleState)} />
        </>
      }
    >
      {role.waves.length === 0 && role.members > 0n && rollout.startedMs > 0n && (
        <p className="card-body muted">No waves: no member needs a new config.</p>
      )}
      {role.waves.map((wave, index) => (
        <Wave key={wave.number} rollout={rollout} wave={wave} previewed={previewed[index]} />
      ))}
    </Card>
  )
}

function Wave({ rollout, wave, previewed }: { rollout: Rollout; wave: WaveRollout; previewed?: WavePreview }) {
  const { waveState, spec, result, soakMs } = wave
  const gateFailed = result?.outcome === Outcome.FAIL
  // A wave stays `passed` when its agents fail after the next one has opened.
  const status = gateFailed && waveState === WaveState.PASSED ? outcomeStatus(Outcome.FAIL) : waveStatus(waveState)
  const segments = buckets(wave.counts, isOpen(rollout)).map((segment) =>
    gateFailed && segment.tone === 'ok' ? { ...segment, tone: 'muted' as const } : segment,
  )
  const changing = segments.filter(({ bucket }) => bucket !== 'unchanged')
  const unchanged = wave.counts?.unchanged ?? 0n
  const soaked = wave.soakedMs < soakMs ? wave.soakedMs : soakMs
  const current = ![WaveState.WAITING, WaveState.PASSED, WaveState.RETURNED].includes(waveState)
  const checks = waveChecks(wave)
  const failed = gateFailed || checks.some(({ evidence }) => evidence?.outcome === Outcome.FAIL)
  const answerable =
    takesAnswers(rollout) && [WaveState.IN_FLIGHT, WaveState.SOAKING, WaveState.STOPPED].includes(waveState)
  return (
    <details className="wave" open={current || failed}>
      <summary>
        <span className="wave-number" data-tone={status.tone}>
          <span className="sr-only">Wave </span>
          {String(wave.number)}
        </span>
        <span>{plural(wave.agents > unchanged ? wave.agents - unchanged : 0n, 'agent')}</span>
        <Meter segments={changing} />
        <span className="muted wave-soak">
          {soakMs > 0n &&
            (waveState === WaveState.SOAKING
              ? `${duration(soaked - (soaked % 1000n))} of ${duration(soakMs)}`
              : `${duration(soakMs)} soak`)}
        </span>
        <Badge
          tone={status.tone}
          label={waveState === WaveState.WAITING && !isOpen(rollout) ? NOT_BEGUN : status.label}
        />
        {previewed && previewed.groups > 0n && (
          <small className="wave-groups" title="As previewed">
            {withExamples(previewed.groups, 'group', previewed.groupExamples)}
          </small>
        )}
      </summary>
      <div className="wave-body">
        <Legend segments={segments} />
        <ul className="checks">
          <li>
            <Badge {...(result ? outcomeStatus(result.outcome) : { label: 'not run', tone: 'muted' })} />
            <strong>Gate</strong>
            <span className="muted">
              <Message
                text={[describeVerdict(result), spec?.gate && gateLabel(spec.gate)].filter(Boolean).join('\n')}
              />
            </span>
          </li>
          {checks.map((check, index) => (
            <Check key={index} {...check} counts={wave.counts} rollout={answerable ? rollout : undefined} />
          ))}
        </ul>
      </div>
    </details>
  )
}

/** `rollout` is set while a manual check can be answered. */
function Check({
  check: { spec, result, observe },
  counts,
  evidence,
  rollout,
}: WaveCheck & {
  counts?: Counts
  rollout?: Rollout
}) {
  const status = checkStatus(result, evidence)
  const reason = describeVerdict(result) || (evidence?.outcome === Outcome.FAIL ? evidence.summary : '')
  return (
    <li>
      <Badge {...status} />
      <span>
        {capitalize(checkLabel(spec))}
        {observe && <small> (observe)</small>}
      </span>
      <span className="muted">
        {spec?.argument && <code className="block">{spec.argument}</code>}
        {result?.outcome === Outcome.PASS && !reason ? passEvidence(spec?.kind, counts) : <Message text={reason} />}
      </span>
      {evidence && <Evidence evidence={evidence} />}
      {spec?.kind === CheckKind.MANUAL && rollout && (
        <span className="row">
          <Answer rollout={rollout} check={spec.argument} fail={false} answered={result?.outcome === Outcome.PASS} />
          <Answer rollout={rollout} check={spec.argument} fail answered={result?.outcome === Outcome.FAIL} />
        </span>
      )}
    </li>
  )
}

interface AnswerProps {
  rollout: Rollout
  check: string
  fail: boolean
  answered?: boolean
  /** Puts the check's name on the button, for use away from the check's row. */
  named?: boolean
}

export function Answer({ answered, named, rollout, ...request }: AnswerProps) {
  const { fail, check } = request
  const label = fail ? 'Fail' : 'Promote'
  const isOwn = useIsCaller(rollout.actor) && !fail
  const denial = isOwn ? 'You started this rollout, so another operator must promote this wave.' : undefined
  return (
    <Action
      label={named ? `${fail ? label : 'Promote for'} ${check}` : label}
      variant={fail ? 'danger' : 'primary'}
      title={fail ? `Fail the manual check ${check}` : `Promote this wave for ${check}`}
      description={
        fail
          ? 'The gate fails, and the rollout holds or rolls back as its plan says.'
          : 'The wave goes on once it has soaked and its other checks pass.'
      }
      permission={Permission.MOVE_ROLLOUT}
      disabledReason={answered ? 'This is the current answer.' : denial}
      run={async ({ value, idempotencyKey }) => {
        await call(rpc.answerCheck, { ...request, id: rollout.id, reason: value('reason'), idempotencyKey })
        return `The check ${check} has ${fail ? 'failed' : 'passed'}.`
      }}
    >
      <TextField label="Reason" name="reason" required={fail} autoFocus />
    </Action>
  )
}
