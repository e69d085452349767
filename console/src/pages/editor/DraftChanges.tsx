import { useMemo } from 'react'
import { partsOf, type Part } from '../../model/parts'
import { Card } from '../../ui/Page'
import { TextChanges } from './TextChanges'

/** A config is compared on its own, and every other view as the whole manifest. */
function textOf(manifest: string, part?: Part): string {
  if (part?.kind !== 'config') return manifest
  const found = partsOf(manifest).find(({ label }) => label === part.label)
  return found?.kind === 'config' ? found.text : ''
}

/** What the open view has changed since the revision that is being edited. */
export function DraftChanges({ stored, text, part }: { stored: string; text: string; part?: Part }) {
  const [before, after] = useMemo(() => [textOf(stored, part), textOf(text, part)], [stored, text, part])
  if (before === after) return null

  return (
    <Card title="Unsaved changes" flush>
      <TextChanges label="Unsaved changes" before={before} after={after} />
    </Card>
  )
}
