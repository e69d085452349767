import { useEffect, useEffectEvent } from 'react'
import { useLocation, useNavigate } from 'react-router'
import { useDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { parseList } from '../../components/AcceptToken'
import { namedQuery, POLL, useApi, usePolled } from '../../api/query'
import { Approve, Reject } from '../../components/ReviewActions'
import { FailureNotice } from '../../components/RevisionFailure'
import { usePreview } from '../../components/usePreview'
import type { PreviewResponse, RevisionSummary } from '../../gen/muster/v1/families_pb'
import { Permission, RequirementKind } from '../../gen/muster/v1/types_pb'
import { plural, revision as revisionLabel } from '../../model/format'
import { overlayName } from '../../model/overlay'
import { blockedFamilies, requires, startBlocker } from '../../model/preview'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Button } from '../../ui/Button'
import { Checkbox, Select, TextField } from '../../ui/fields'
import { BeforeCanary } from './BeforeCanary'

function requestOf({ family, revision, request }: PreviewResponse) {
  return {
    family,
    revision,
    plan: request?.plan ?? '',
    back: request?.back ?? false,
    baseline: request?.baseline ?? false,
    supersede: request?.supersede ?? '',
  }
}

const planName = ({ plan, back }: { plan?: string; back?: boolean }) => plan || (back ? 'rollback' : 'default')

const REFRESHED = 'refreshed'

/** Replaces a preview that an open rollout blocks, once that rollout has ended. */
function useRefreshWhenFree(preview: PreviewResponse, next: ReturnType<typeof usePreview>) {
  const request = requestOf(preview)
  // A replacement is not replaced in turn, so this cannot loop.
  const isReplacement = useLocation().state === REFRESHED
  const waits = requires(preview, RequirementKind.OPEN_ROLLOUT) && !request.supersede && !isReplacement
  const open = usePolled(
    namedQuery('blocking rollout', preview.id, (signal) =>
      call(rpc.listRollouts, { family: preview.family, openOnly: true, pageSize: 1 }, signal),
    ),
    { enabled: waits, uncached: true },
  )
  const isFree = waits && open.data?.rollouts.length === 0
  const refresh = useEffectEvent(() => next.open(request, { replace: true, state: REFRESHED }))
  useEffect(() => {
    if (isFree) refresh()
  }, [isFree])
}

/** A preview is immutable, so changing an option makes a new one. */
export function PreviewOptions({ preview }: { preview: PreviewResponse }) {
  const next = usePreview()
  useRefreshWhenFree(preview, next)
  const request = requestOf(preview)
  const shown = next.pending ?? request
  const plans = useApi(rpc.listPlans, {}, { poll: POLL.never }).data?.plans ?? []
  return (
    <div className="inline-fields">
      <Select
        label="Plan"
        options={[...new Set([...plans.map(({ name }) => name), planName(shown)])]}
        value={planName(shown)}
        onChange={(event) => next.open({ ...request, plan: event.target.value })}
      />
      {(request.supersede || requires(preview, RequirementKind.OPEN_ROLLOUT)) && (
        <Select
          label="Open rollout"
          options={[
            ['', 'Do not replace it'],
            ['restart', 'Replace it and restart from wave 1'],
            ['continue', 'Replace it and continue after a canary'],
          ]}
          value={shown.supersede}
          onChange={(event) => next.open({ ...request, supersede: event.target.value })}
        />
      )}
      <Button disabledReason={next.busyReason} onClick={() => next.open(request)}>
        Refresh preview
      </Button>
    </div>
  )
}

export function PreviewActions({ preview, summary }: { preview: PreviewResponse; summary?: RevisionSummary }) {
  const navigate = useNavigate()
  const request = requestOf(preview)
  const subject = { family: preview.family, revision: preview.revision }
  const needsApproval = requires(preview, RequirementKind.APPROVALS)
  const rejected = requires(preview, RequirementKind.REJECTED) ? 'The revision is rejected.' : undefined
  const plans = useApi(rpc.listPlans, {}, { poll: POLL.never }).data?.plans
  const urgent = plans?.find(({ name }) => name === planName(request))?.urgent
  const mayBreakGlass = useDenial(Permission.BREAK_GLASS) === undefined
  const blocked = blockedFamilies(preview)
  const leftOut = [...preview.missingRegions, ...blocked]
  const hasNoAgents = preview.members === 0n && preview.leftOut.length === 0 && !preview.overlay && !request.back

  return (
    <>
      {!request.baseline && <Reject {...subject} disabledReason={rejected} />}
      <Approve
        {...subject}
        plan={planName(request)}
        revisionHash={preview.revisionHash}
        author={summary?.author}
        disabledReason={rejected ?? (needsApproval ? undefined : 'This rollout needs no approval.')}
      />
      <Action
        label="Start rollout"
        variant={summary?.failure ? 'danger' : 'primary'}
        title={
          request.baseline
            ? `Return ${preview.family} to the baseline`
            : `Roll out ${preview.family} ${revisionLabel(preview.revision)}`
        }
        description={`Changes the config of ${plural(preview.changed, 'agent')} with the plan ${planName(request)}.${needsApproval ? ' The rollout waits for its approvals.' : ''}`}
        permission={Permission.MOVE_ROLLOUT}
        wholeFleet={overlayName(preview.family) !== undefined}
        disabledReason={startBlocker(preview)}
        run={async ({ value, idempotencyKey }) => {
          const { id } = await call(rpc.startRollout, {
            ...request,
            preview: preview.id,
            reach: BigInt(value('reach')),
            breakGlass: value('breakGlass'),
            withoutRegions: preview.missingRegions,
            skipFamilies: blocked,
            withoutAgents: value('withoutAgents') !== '',
            acceptTokens: parseList(value('acceptTokens')),
            reason: value('reason'),
            idempotencyKey,
          })
          await navigate(
            preview.overlay ? paths.family(preview.family, { revision: preview.revision }) : paths.rollout(id),
          )
          return undefined
        }}
      >
        <BeforeCanary preview={preview} />
        {summary && <FailureNotice family={preview.family} revision={summary} />}
        {hasNoAgents && (
          <Checkbox
            label="No agent matches yet. Make it stable untested, for the first agents that connect"
            name="withoutAgents"
            required
          />
        )}
        {hasNoAgents && (
          <TextField
            label="Tokens to accept"
            name="acceptTokens"
            hint="Of the agents that will connect. Separate several with commas."
          />
        )}
        {preview.needsReach && (
          <TextField
            label="Confirm the number of agents"
            name="reach"
            hint={`This rollout exceeds the reach limit or takes over agents. Enter ${preview.members}.`}
            inputMode="numeric"
            pattern={String(preview.members)}
            required
            autoFocus
          />
        )}
        {leftOut.length > 0 && (
          <TextField
            label={`Reason to proceed without ${leftOut.join(', ')}`}
            name="reason"
            hint={
              preview.missingRegions.length > 0
                ? 'Needs an admin. Those agents are updated when their region returns, and the certificate names the region.'
                : 'These families cannot get the overlay. They are skipped, and the certificate names them.'
            }
            required
          />
        )}
        {(needsApproval || requires(preview, RequirementKind.FREEZE)) && urgent && mayBreakGlass && (
          <TextField
            label="Reason to skip approvals and freezes"
            name="breakGlass"
            hint="Leave empty to wait for them. Another operator must review a skip afterwards."
          />
        )}
      </Action>
    </>
  )
}
