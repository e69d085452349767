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

async function complete(
  { state, pos, explicit }: CompletionContext,
  selector?: string,
): Promise<CompletionResult | null> {
  const text = state.doc.toString()
  const place = placeAt(text, pos, selector !== undefined)
  if (!place || (place.word === '' && !explicit)) return null
  const found = suggestions(place, await componentsOf(selector ?? readManifest(text).roleAt(pos)?.selector ?? ''))
  // A key that is being corrected has its colon already.
  const hasColon = /^[\w/.-]*:/.test(state.sliceDoc(pos, state.doc.lineAt(pos).to))
  const options = hasColon ? found.map(({ label, detail }) => ({ label, detail })) : found
  return { from: pos - place.word.length, options, validFor: /^[\w/.-]*$/ }
}

/**
 * Completes the components of a role's agents, and their settings. With a `selector`, the editor holds only the config
 * of that role, and otherwise a whole manifest.
 */
export const configCompletion = (selector?: string) =>
  autocompletion({ override: [(context) => complete(context, selector)], icons: false })
