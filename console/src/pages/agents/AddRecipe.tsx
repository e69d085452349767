import { Fragment, lazy, Suspense, useState } from 'react'
import { useNavigate } from 'react-router'
import { useDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import type { Recipe, RecipeQuestion } from '../../gen/muster/v1/authoring_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { plural } from '../../model/format'
import { isRoutine } from '../../model/preview'
import { forConsole } from '../../model/remedies'
import { paths, type AgentFilter } from '../../paths'
import { Action, type Submission } from '../../ui/Action'
import { Checkbox, Select, TextField } from '../../ui/fields'
import { Loaded } from '../../ui/Loaded'
import { exactSelector } from './exactSelector'
import type { Addition } from './StartRecipe'

// Diffs need the YAML library, which the list of agents does not.
const StartRecipe = lazy(() => import('./StartRecipe'))

const field = (key: string) => `answer.${key}`

/** Adds a recipe to the agents with these uids, or else to those that the filter lists, and opens the preview. */
export function AddRecipe({ filter, uids }: { filter: AgentFilter; uids?: string[] }) {
  const navigate = useNavigate()
  const [recipe, setRecipe] = useState<Recipe>()
  const [addition, setAddition] = useState<Addition>()
  const mayStart = useDenial(Permission.MOVE_ROLLOUT) === undefined

  async function add({ value, idempotencyKey }: Submission) {
    if (!recipe) throw new Error('Choose a recipe.')
    const owner = value('family') || filter.family
    if (filter.family && !`${owner ?? ''}/`.startsWith(`${filter.family}/`))
      throw new Error(`The list is limited to ${filter.family}. Enter one of its roles.`)
    const { manifest, changed, family, role, name, latestRevision, warnings } = await call(rpc.renderRecipe, {
      recipe: recipe.id,
      answers: Object.fromEntries(recipe.questions.map(({ key }) => [key, value(field(key))])),
      selector: await exactSelector(filter, uids),
      family: owner,
      name: value('name'),
      backend: value('backend'),
      replace: value('replace') !== '',
    })
    if (!changed || !manifest) return `${family}/${role} already has ${name}.`
    const { results } = await call(rpc.apply, {
      manifests: [manifest],
      note: `Add ${name}`,
      expectedRevisions: { [family]: latestRevision },
      // After a lost response the expected revision is another, and a key is bound to its request.
      idempotencyKey: `${idempotencyKey}-${latestRevision}`,
    })
    const plan = value('plan')
    const preview = await call(rpc.preview, { family, revision: results[0]?.revision, plan })
    if (mayStart && isRoutine(preview)) {
      setAddition({ name, plan, preview, warnings })
      return undefined
    }
    await navigate(paths.preview(preview.id))
    return warnings.length > 0 ? `Note: ${warnings.join('; ')}.` : undefined
  }

  return (
    <>
      <Action
        wide
        label="Add a recipe"
        submitLabel="Preview"
        explain={forConsole}
        title={`Add a recipe to ${uids ? plural(uids.length, 'selected agent') : 'the listed agents'}`}
        description="Nothing is delivered until you start the rollout."
        permission={Permission.EDIT}
        run={add}
      >
        <RecipeFields recipe={recipe} onChoose={setRecipe} />
      </Action>
      <Suspense>{addition && <StartRecipe {...addition} onClose={() => setAddition(undefined)} />}</Suspense>
    </>
  )
}

function RecipeFields({ recipe, onChoose }: { recipe?: Recipe; onChoose: (recipe: Recipe) => void }) {
  const query = useApi(rpc.listRecipes, {}, { poll: POLL.never })
  return (
    <Loaded query={query}>
      {({ recipes }) => (
        <>
          <fieldset className="recipes">
            <legend>Recipe</legend>
            {recipes.map((it) => (
              <Checkbox
                key={it.id}
                type="radio"
                name="recipe"
                value={it.id}
                label={it.title}
                checked={it.id === recipe?.id}
                onChange={() => onChoose(it)}
                required
              />
            ))}
          </fieldset>
          {recipe && (
            <Fragment key={recipe.id}>
              <p>{recipe.description}</p>
              <div className="grid-2 top">
                {recipe.questions.map((question) => (
                  <Question key={question.key} question={question} />
                ))}
                <TextField label="Name" name="name" defaultValue={recipe.name} required />
                <PlanField />
              </div>
              <MoreOptions />
            </Fragment>
          )}
        </>
      )}
    </Loaded>
  )
}

function Question({ question }: { question: RecipeQuestion }) {
  const { key, label, help, defaultAnswer, required, choices } = question
  const props = { label, hint: help || undefined, name: field(key), defaultValue: defaultAnswer, required }
  return choices.length > 0 ? <Select {...props} options={choices} /> : <TextField {...props} />
}

function PlanField() {
  const plans = useApi(rpc.listPlans, {}, { poll: POLL.never }).data?.plans ?? []
  return <Select label="Plan" name="plan" options={[...new Set(['default', ...plans.map(({ name }) => name)])]} />
}

function MoreOptions() {
  return (
    <details>
      <summary>Family, backend and replace</summary>
      <div className="stack">
        <TextField label="Family" name="family" hint="FAMILY/ROLE, if the agents belong to several." />
        <TextField label="Backend" name="backend" hint="An exporter or a pipeline, if the role has several." />
        <Checkbox label="Replace what has the same name" name="replace" />
      </div>
    </details>
  )
}
