import { useNavigate } from 'react-router'
import { call, rpc } from '../../api/client'
import { readManifest } from '../../model/manifest'
import { expectations, objectKey } from '../../model/objects'
import { revision } from '../../model/format'
import { paths } from '../../paths'
import { Action, type Submission } from '../../ui/Action'
import { TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { SAVED } from './LeaveGuard'
import { TextChanges } from './TextChanges'
import type { Merge } from './useMerge'
import { asManifests } from './validate'

interface Props extends Pick<Merge, 'text' | 'expected'> {
  draft: boolean
  disabledReason?: string
  /** Where to go after saving an object that has no page of its own. */
  list: string
}

export function SaveAction({ text, expected, draft, disabledReason, list }: Props) {
  const navigate = useNavigate()
  const canary = useUrlState().get('canary')

  async function save({ value, idempotencyKey }: Submission) {
    const { results } = await call(rpc.apply, {
      manifests: asManifests(text),
      note: value('note'),
      draft,
      ...expectations(readManifest(text).objects, expected),
      idempotencyKey,
    })
    const saved = results.find((result) => result.revision > 0n)
    const family = saved && objectKey(saved.kind.toLowerCase(), saved.name)
    await navigate(family ? paths.family(family, { canary }) : list, { state: SAVED })
    return family ? `Saved ${family} ${revision(saved.revision)}. Preview it to start a rollout.` : 'Saved.'
  }

  return (
    <Action
      label={draft ? 'Save as draft' : 'Save'}
      variant="primary"
      wide={expected !== undefined}
      title={draft ? 'Save a draft' : 'Save the manifest'}
      description={
        draft ? 'A draft has errors and cannot be rolled out.' : 'Nothing is delivered until you start a rollout.'
      }
      disabledReason={disabledReason}
      run={save}
    >
      {expected?.displaced && (
        <Notice tone="warn">
          You edited {expected.name}, so this leaves out the later changes of {expected.displaced}.
        </Notice>
      )}
      {expected && (
        <Card title={`Compared with ${expected.name}`} flush>
          <TextChanges label="Your changes" before={expected.yaml} after={text} />
        </Card>
      )}
      <TextField label="Note" name="note" hint="Why you made this change." autoFocus />
    </Action>
  )
}
