import { useNavigate } from 'react-router'
import { call, rpc } from '../../api/client'
import type { Family } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'

/** Offers to roll out own metrics, errors and durability to a family that lacks them. */
export function DefaultsNotice({ family: { name, stable } }: { family: Family }) {
  const navigate = useNavigate()
  const update = (
    <Action
      label="Add the defaults"
      title={`Add the defaults to ${name}`}
      description="This previews a rollout of the stable revision with own metrics, errors and durability."
      permission={Permission.EDIT}
      run={async () => {
        const { id } = await call(rpc.preview, { family: name, revision: stable, withDefaults: true })
        await navigate(paths.preview(id))
        return undefined
      }}
    />
  )

  return (
    <Notice tone="warn" title="This family lacks the defaults that prevent data loss" action={update}>
      <Message text="Its next edit brings them. `muster families update-defaults` updates every family." />
    </Notice>
  )
}
