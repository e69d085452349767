import { Code } from '@connectrpc/connect'
import { Fragment, useState } from 'react'
import { call, rpc } from '../../api/client'
import { hasCode } from '../../api/errors'
import { POLL, useApi } from '../../api/query'
import type { Recipe } from '../../gen/muster/v1/authoring_pb'
import type { Tenant, TenantStep } from '../../gen/muster/v1/tenants_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { parseUnified } from '../../model/diff'
import { freeName, grantBlocker, tenantQuestions } from '../../model/tenant'
import { Action, ActionDialog, type Submission } from '../../ui/Action'
import { DiffView } from '../../ui/DiffView'
import { TextField } from '../../ui/fields'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { answerField, Question, RecipeChooser } from '../recipes/RecipeFields'
import { changeTenant, NoteField, type ChangeRequest } from './actions'

/** A step that has passed a dry run, and is not stored. */
interface Proposal {
  step: string
  request: ChangeRequest
  patch: string
}

/** A name in use has no status code of its own. It is the one refusal that `replace` lifts, so any other comes again. */
async function dryRun(request: ChangeRequest) {
  const attempt = async (replace: boolean) => {
    const { changed, patch } = await call(rpc.changeTenant, { ...request, replace, dryRun: true })
    return { changed, patch, request: { ...request, replace } }
  }
  try {
    return await attempt(false)
  } catch (error) {
    if (!hasCode(error, Code.FailedPrecondition)) throw error
    return attempt(true)
  }
}

export function AddStep({ tenant, steps }: { tenant: Tenant; steps: TenantStep[] }) {
  const [recipe, setRecipe] = useState<Recipe>()
  const [proposal, setProposal] = useState<Proposal>()

  async function preview({ value }: Submission) {
    if (!recipe) throw new Error('Choose a recipe.')
    const given = tenantQuestions(recipe).map(({ key }) => [key, value(answerField(key))] as const)
    const step = { name: value('name'), recipe: recipe.id, answers: Object.fromEntries(given.filter(([, it]) => it)) }

    const { changed, patch, request } = await dryRun({ name: tenant.name, change: { case: 'add', value: step } })
    if (!changed) return `${tenant.name} already has the step ${step.name}.`
    setProposal({ step: step.name, request, patch })
    return undefined
  }

  return (
    <>
      <Action
        wide
        label="Add step"
        variant="primary"
        submitLabel="Preview"
        title={`Add a step to ${tenant.name}`}
        description={`It applies only to the records of team ${tenant.team}. Nothing is saved until you confirm the preview.`}
        permission={Permission.EDIT}
        disabledReason={grantBlocker(tenant)}
        run={preview}
      >
        <StepFields recipe={recipe} steps={steps} onChoose={setRecipe} />
      </Action>
      {proposal && <Confirm tenant={tenant} proposal={proposal} onClose={() => setProposal(undefined)} />}
    </>
  )
}

function StepFields({
  recipe,
  steps,
  onChoose,
}: {
  recipe?: Recipe
  steps: TenantStep[]
  onChoose: (recipe: Recipe) => void
}) {
  const query = useApi(rpc.listRecipes, {}, { poll: POLL.never })
  return (
    <Loaded query={query}>
      {({ recipes }) => (
        <>
          <RecipeChooser recipes={recipes.filter(({ forTenants }) => forTenants)} chosen={recipe} onChoose={onChoose} />
          {recipe && (
            <Fragment key={recipe.id}>
              <p>{recipe.description}</p>
              <div className="grid-2 top">
                {tenantQuestions(recipe).map((question) => (
                  <Question key={question.key} question={question} />
                ))}
                <TextField
                  label="Step name"
                  name="name"
                  hint={steps.length > 0 ? 'Enter the name of another step to replace it.' : undefined}
                  defaultValue={freeName(recipe.name, steps)}
                  required
                />
              </div>
            </Fragment>
          )}
        </>
      )}
    </Loaded>
  )
}

function Confirm({ tenant, proposal, onClose }: { tenant: Tenant; proposal: Proposal; onClose: () => void }) {
  const { step, request, patch } = proposal
  return (
    <ActionDialog
      wide
      label={request.replace ? 'Replace step' : 'Add step'}
      title={request.replace ? `Replace ${step} in ${tenant.name}` : `Add ${step} to ${tenant.name}`}
      description={`The next rollout for tenants of family ${tenant.family} takes the change.`}
      onClose={onClose}
      run={({ value }) => changeTenant({ ...request, note: value('note') }, `${tenant.name} already has this step.`)}
    >
      {request.replace && (
        <Notice tone="warn">Another step is named {step}. To keep both, cancel and enter another name.</Notice>
      )}
      <DiffView label="Changes to the manifest" lines={parseUnified(patch)} />
      <NoteField />
    </ActionDialog>
  )
}
