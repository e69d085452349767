import { CatalogChangeKind, Registration, type CatalogChange, type CatalogEntry } from '../gen/muster/v1/proof_pb'
import { revision } from './format'

const UNKNOWN = 'unknown'

export function configLabel({ agent }: CatalogEntry): string {
  if (!agent?.family) return agent?.note ? UNKNOWN : 'no config'
  return `${agent.family}/${agent.role} ${revision(agent.revision)}`
}

export function registrationLabel({ registration }: CatalogEntry): string {
  switch (registration) {
    case Registration.REGISTERED:
      return 'registered'
    case Registration.NOT_YET:
      return 'not registered yet'
    case Registration.FORGOTTEN:
      return 'forgotten'
    default:
      return UNKNOWN
  }
}

const summary = (entry: CatalogEntry) =>
  entry.registration === Registration.REGISTERED ? configLabel(entry) : registrationLabel(entry)

const ASPECTS: Partial<Record<CatalogChangeKind, (entry: CatalogEntry) => string | undefined>> = {
  [CatalogChangeKind.CONFIG]: configLabel,
  [CatalogChangeKind.STATE]: ({ agent }) => agent?.state || (agent?.note ? UNKNOWN : 'no offer'),
  [CatalogChangeKind.VERSION]: ({ version }) => version,
  [CatalogChangeKind.HEALTH]: ({ agent }) => agent?.health,
  [CatalogChangeKind.CONNECTION]: ({ agent }) => agent?.link,
}

/** Both sides of each way in which an agent changed. */
export function differences({ kinds, before, after }: CatalogChange) {
  return kinds.map((kind) => {
    const [from, to] = [before, after].map((entry) => (entry && (ASPECTS[kind] ?? summary)(entry)) || UNKNOWN)
    // The same revision can be delivered with another hash, for example after its baseline changed.
    if (kind === CatalogChangeKind.CONFIG && from === to) {
      return { kind, from: `${from} (${before?.agent?.deliveryHash})`, to: `${to} (${after?.agent?.deliveryHash})` }
    }
    return { kind, from, to }
  })
}

/** Follows page tokens until a page has rows, because the server may return empty pages before the last one. */
export async function firstFilledPage<P extends { nextPageToken: string }>(
  pageToken: string,
  load: (pageToken: string) => Promise<P>,
  rows: (page: P) => unknown[],
): Promise<P> {
  let page = await load(pageToken)
  while (rows(page).length === 0 && page.nextPageToken) page = await load(page.nextPageToken)
  return page
}
