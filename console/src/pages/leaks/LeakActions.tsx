import { useNavigate } from 'react-router'
import { useReadsFleet } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { useApi } from '../../api/query'
import type { OverlayLeaks } from '../../gen/muster/v1/leaks_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { capitalize, revision } from '../../model/format'
import { replacesVersion, withAction, type SensitiveAction } from '../../model/leaks'
import { overlayKey } from '../../model/overlay'
import { shippedOverlay } from '../../model/shippedOverlays'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { LinkButton } from '../../ui/Button'
import { TextField } from '../../ui/fields'
import { Notice } from '../../ui/Notice'
import { asManifests } from '../editor/validate'

/** Stores the revision after `latest`, and opens the preview of its rollout. */
function useSaveAndPreview() {
  const navigate = useNavigate()
  return async (name: string, latest: bigint, yaml: string, idempotencyKey: string, refreshPatterns = false) => {
    const family = overlayKey(name)
    const expectedRevisions = { [family]: latest }
    await call(rpc.apply, { manifests: asManifests(yaml), expectedRevisions, idempotencyKey, refreshPatterns })
    const { id } = await call(rpc.preview, { family })
    await navigate(paths.preview(id))
    return undefined
  }
}

const FIRST_STEPS = {
  count: {
    label: 'Find sensitive data',
    title: 'Count sensitive data in every family',
    description: 'This saves an overlay that counts matches and changes no data. You then preview its rollout.',
  },
  mask: {
    label: 'Mask sensitive data',
    variant: 'primary',
    title: 'Mask sensitive data in every family',
    description: 'This saves an overlay that replaces each match with ****. You then preview its rollout.',
  },
} as const

export function FirstOverlay({ action }: { action: SensitiveAction }) {
  const save = useSaveAndPreview()
  return (
    <Action
      {...FIRST_STEPS[action]}
      permission={Permission.EDIT}
      wholeFleet
      run={({ value, idempotencyKey }) => {
        const yaml = shippedOverlay({ name: value('name'), owner: value('owner') }, action)
        return save(value('name'), 0n, yaml, idempotencyKey)
      }}
    >
      <TextField label="Name" name="name" defaultValue="personal-data" required autoFocus />
      <TextField label="Owner" name="owner" defaultValue="security" />
    </Action>
  )
}

export function StartMasking({ leaks: { name, patterns, version } }: { leaks: OverlayLeaks }) {
  const save = useSaveAndPreview()
  const enabled = useReadsFleet()
  const newest = useApi(rpc.listRollouts, { family: overlayKey(name), pageSize: 1 }, { enabled, uncached: true })
  const rollout = newest.data?.rollouts[0]
  if (enabled && !newest.isFetched) return null
  if (rollout && replacesVersion(rollout, version))
    return <LinkButton to={paths.rollout(rollout.id)}>Show the rollout of {revision(rollout.to)}</LinkButton>
  return (
    <Action
      label="Mask"
      variant="primary"
      title={`Mask ${patterns.join(', ')}`}
      description={`This saves a revision of ${name} that replaces each match with ****. You then preview its rollout.`}
      permission={Permission.EDIT}
      wholeFleet
      run={async ({ idempotencyKey }) => {
        const { yaml, latestRevision } = await call(rpc.getManifest, { object: { case: 'overlay', value: name } })
        return save(name, latestRevision, withAction(yaml, 'mask'), idempotencyKey)
      }}
    />
  )
}

/** Asks to refresh an overlay that an earlier release generated. Shows nothing without a reason. */
export function Outdated({ name, reason }: { name: string; reason: string }) {
  const save = useSaveAndPreview()
  if (!reason) return null
  const refresh = (
    <Action
      label="Refresh patterns"
      title={`Refresh ${name}`}
      description="This saves a revision with a newly generated config. You then preview its rollout."
      permission={Permission.EDIT}
      wholeFleet
      run={async ({ idempotencyKey }) => {
        const { yaml, latestRevision } = await call(rpc.getManifest, { object: { case: 'overlay', value: name } })
        return save(name, latestRevision, yaml, idempotencyKey, true)
      }}
    />
  )
  return (
    <Notice tone="warn" title="This server has newer built-in patterns" action={refresh}>
      <>
        {capitalize(reason)}. Refresh it here, or run <code>muster apply --refresh-patterns</code> with its manifest.
      </>
    </Notice>
  )
}
