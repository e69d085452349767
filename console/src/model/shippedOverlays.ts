import { parseDocument } from 'yaml'
import shipped from '../../../deploy/overlays/personal-data.yaml?raw'
import { withAction, type SensitiveAction } from './leaks'

export function shippedOverlay(metadata: { name: string; owner: string }, action: SensitiveAction) {
  const document = parseDocument(shipped)
  document.set('metadata', { name: metadata.name, ...(metadata.owner && { owner: metadata.owner }) })
  return withAction(document.toString(), action)
}
