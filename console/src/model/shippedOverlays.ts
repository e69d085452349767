import { parseDocument } from 'yaml'
import native from '../../../deploy/overlays/personal-data-native.yaml?raw'
import stock from '../../../deploy/overlays/personal-data.yaml?raw'
import { withAction, type SensitiveAction } from './leaks'

/** The first is the default, because it needs no collector build of one's own. */
export const SHIPPED_OVERLAYS = [
  { engine: 'stock', label: 'Stock: emails, cards and tokens', yaml: stock },
  { engine: 'native', label: "With Muster's processor: also passwords and cookies", yaml: native },
]

export function shippedOverlay(engine: string, metadata: { name: string; owner: string }, action: SensitiveAction) {
  const shipped = SHIPPED_OVERLAYS.find((it) => it.engine === engine)
  if (!shipped) throw new Error(`No overlay is shipped for the engine ${engine}.`)

  const document = parseDocument(shipped.yaml)
  document.set('metadata', { name: metadata.name, ...(metadata.owner && { owner: metadata.owner }) })
  return withAction(document.toString(), action)
}
