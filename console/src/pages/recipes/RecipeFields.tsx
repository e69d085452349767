import { Fragment, type ReactNode } from 'react'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import type { Recipe, RecipeQuestion } from '../../gen/muster/v1/authoring_pb'
import { byCategory } from '../../model/recipes'
import { Checkbox, Select, TextField } from '../../ui/fields'
import { Loaded } from '../../ui/Loaded'
import { PlanField, RevisionField } from './ChangeFields'

/** The name of the form field for a question. */
export const answerField = (key: string) => `answer.${key}`

interface Props {
  recipe?: Recipe
  /** Unset for all. */
  categories?: string[]
  onChoose: (recipe: Recipe) => void
  /** Shown below the chosen recipe's fields. */
  children: ReactNode
}

export function RecipeFields({ recipe, categories, onChoose, children }: Props) {
  const query = useApi(rpc.listRecipes, {}, { poll: POLL.never })
  return (
    <Loaded query={query}>
      {({ recipes }) => (
        <>
          <RecipeChooser
            recipes={recipes.filter(({ category }) => categories?.includes(category) ?? true)}
            chosen={recipe}
            onChoose={onChoose}
          />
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
          {children}
        </>
      )}
    </Loaded>
  )
}

export function RecipeChooser({
  recipes,
  chosen,
  onChoose,
}: { recipes: Recipe[]; chosen?: Recipe } & Pick<Props, 'onChoose'>) {
  return byCategory(recipes).map((group) => (
    <fieldset key={group.title} className="recipes">
      <legend>{group.title}</legend>
      {group.recipes.map((recipe) => (
        <Checkbox
          key={recipe.id}
          type="radio"
          name="recipe"
          value={recipe.id}
          label={recipe.title}
          checked={recipe.id === chosen?.id}
          onChange={() => onChoose(recipe)}
          required
        />
      ))}
    </fieldset>
  ))
}

export function Question({ question }: { question: RecipeQuestion }) {
  const { key, label, help, defaultAnswer, required, choices } = question
  const props = { label, hint: help || undefined, name: answerField(key), defaultValue: defaultAnswer, required }
  return choices.length > 0 ? <Select {...props} options={choices} /> : <TextField {...props} />
}

function MoreOptions() {
  return (
    <details>
      <summary>Family, backend, revision and replace</summary>
      <div className="stack">
        <TextField label="Family" name="family" hint="FAMILY/ROLE, if the agents belong to several." />
        <TextField label="Backend" name="backend" hint="An exporter or a pipeline, if the role has several." />
        <RevisionField />
        <Checkbox label="Replace what has the same name" name="replace" />
      </div>
    </details>
  )
}
