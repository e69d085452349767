import { useNavigate } from 'react-router'
import { call, rpc } from '../../api/client'
import type { Family } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { capitalize } from '../../model/format'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'
import { asManifests } from '../editor/validate'

/** Asks to refresh the settings that an earlier release generated for a family. */
export function OutdatedNotice({ family: { name, outdated, source } }: { family: Family }) {
  const navigate = useNavigate()
  const refresh = (
    <Action
      label="Repair"
      title={`Repair ${name}`}
      description="This saves a revision with newly generated settings. You then preview its rollout."
      permission={Permission.EDIT}
      run={async ({ idempotencyKey }) => {
        const { yaml, latestRevision } = await call(rpc.getManifest, { object: { case: 'family', value: name } })
        const [manifests, expectedRevisions] = [asManifests(yaml), { [name]: latestRevision }]
        await call(rpc.apply, { manifests, expectedRevisions, idempotencyKey, refreshPatterns: true })
        const { id } = await call(rpc.preview, { family: name })
        await navigate(paths.preview(id))
        return undefined
      }}
    />
  )
  const remedy = 'Run `muster apply --refresh` with its manifest, and roll out the new revision.'
  return (
    <Notice tone="warn" title="This family needs repair" action={source ? undefined : refresh}>
      <Message text={`${capitalize(outdated)}. ${remedy}`} />
    </Notice>
  )
}
