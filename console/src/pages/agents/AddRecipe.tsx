import { useState } from 'react'
import { call, rpc } from '../../api/client'
import type { Recipe } from '../../gen/muster/v1/authoring_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { describeAdvice } from '../../model/advice'
import { plural } from '../../model/format'
import { takesLines } from '../../model/recipes'
import type { AgentFilter } from '../../paths'
import { Action, type ActionProps, type Submission } from '../../ui/Action'
import { TextField } from '../../ui/fields'
import { chosenRevision } from '../recipes/ChangeFields'
import { answerField, RecipeFields } from '../recipes/RecipeFields'
import { RecipeSample } from '../recipes/RecipeSample'
import { useProposal, type Propose } from '../recipes/useProposal'
import { exactSelector } from './exactSelector'

/** Previews a recipe for the agents with these uids, or else for those that the filter lists. */
export function AddRecipe({ filter, uids }: { filter: AgentFilter; uids?: string[] }) {
  const { propose, dialog } = useProposal()
  const title = `Add a recipe to ${uids ? plural(uids.length, 'selected agent') : 'the listed agents'}`
  return (
    <>
      <AddRecipeAction label="Add a recipe" title={title} filter={filter} uids={uids} propose={propose} />
      {dialog}
    </>
  )
}

interface Props extends Pick<ActionProps, 'label' | 'title' | 'disabledReason'> {
  filter: AgentFilter
  uids?: string[]
  /** Offers only recipes of these categories. */
  categories?: string[]
  /** The form can narrow the filter. */
  asksForSelector?: boolean
  propose: Propose
}

export function AddRecipeAction({ filter, uids, categories, asksForSelector, propose, ...action }: Props) {
  const [recipe, setRecipe] = useState<Recipe>()

  async function render(value: Submission['value'], forSample = false) {
    if (!recipe) throw new Error('Choose a recipe.')
    const owner = value('family') || filter.family
    if (filter.family && !`${owner ?? ''}/`.startsWith(`${filter.family}/`))
      throw new Error(`The list is limited to ${filter.family}. Enter one of its roles.`)

    return call(rpc.renderRecipe, {
      recipe: recipe.id,
      answers: Object.fromEntries(recipe.questions.map(({ key }) => [key, value(answerField(key))])),
      selector: value('selector') || (await exactSelector(filter, uids)),
      family: owner,
      name: value('name'),
      backend: value('backend'),
      replace: value('replace') !== '',
      revision: chosenRevision(value),
      forSample,
    })
  }

  async function preview({ value }: Submission) {
    const rendered = await render(value)
    const { changed, family, role, name, advice } = rendered
    if (!changed) return [`${family}/${role} already has ${name}`, ...advice.map(describeAdvice)].join('; ') + '.'

    await propose('Add', rendered, value('plan'))
    return undefined
  }

  return (
    <Action
      {...action}
      wide
      submitLabel="Preview"
      description="Nothing is saved or delivered until you confirm the preview."
      permission={Permission.EDIT}
      run={preview}
    >
      <RecipeFields recipe={recipe} categories={categories} onChoose={setRecipe}>
        {recipe && asksForSelector && (
          <TextField label="Only on these agents" name="selector" hint="A selector, such as app = web. Empty: all." />
        )}
        {recipe && takesLines(recipe) && <RecipeSample render={(value) => render(value, true)} />}
      </RecipeFields>
    </Action>
  )
}
