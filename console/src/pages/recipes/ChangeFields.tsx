import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { parseRevision } from '../../model/format'
import { Select, TextField } from '../../ui/fields'

export function PlanField() {
  const plans = useApi(rpc.listPlans, {}, { poll: POLL.never }).data?.plans ?? []
  return <Select label="Plan" name="plan" options={[...new Set(['default', ...plans.map(({ name }) => name)])]} />
}

/** Read it with `chosenRevision`. */
export function RevisionField() {
  return (
    <TextField
      label="Revision"
      name="revision"
      hint="The one to build on, if a saved edit is not rolled out."
      pattern="\s*r?\d{1,18}\s*"
      title="A revision, such as 7 or r7"
    />
  )
}

/** 0 leaves the choice to the server. */
export const chosenRevision = (value: (name: string) => string) => parseRevision(value('revision').replace(/^r/, ''))
