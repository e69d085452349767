import { useMemo } from 'react'
import { diffTexts } from '../../model/diff'
import { DiffView } from '../../ui/DiffView'

export function TextChanges({ label, before, after }: { label: string; before: string; after: string }) {
  const lines = useMemo(() => diffTexts(before, after), [before, after])
  return <DiffView label={label} lines={lines} />
}
