import { autocompletion, type CompletionContext, type CompletionResult } from '@codemirror/autocomplete'
import { rpc } from '../../api/client'
import { apiQuery, queryClient } from '../../api/query'
import { placeAt, suggestions } from '../../model/completion'
import { readManifest } from '../../model/manifest'

const FRESH_MS = 60_000

/** A selector that is being typed can be invalid. The validation reports that, and the config's own names remain. */
const componentsOf = (selector: string) =>
  queryClient.query({ ...apiQuery(rpc.listCompletions, { selector }), staleTime: FRESH_MS }).then(
    ({ components }) => components,
    () => [],
  )

async function complete({ state, pos, explicit }: CompletionContext): Promise<CompletionResult | null> {
  const text = state.doc.toString()
  const place = placeAt(text, pos)
  if (!place || (place.word === '' && !explicit)) return null
  const found = suggestions(place, await componentsOf(readManifest(text).roleAt(pos)?.selector ?? ''))
  // A key that is being corrected has its colon already.
  const hasColon = /^[\w/.-]*:/.test(state.sliceDoc(pos, state.doc.lineAt(pos).to))
  const options = hasColon ? found.map(({ label, detail }) => ({ label, detail })) : found
  return { from: pos - place.word.length, options, validFor: /^[\w/.-]*$/ }
}

/** Completes components from the builds of a role's agents, and settings from the configs that the fleet runs. */
export const configCompletion = autocompletion({ override: [complete], icons: false })
