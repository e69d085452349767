/** Scales counts down to about `limit` cells. A count above zero keeps a cell, so one failure stays visible. */
export function cellCounts(counts: number[], limit: number): number[] {
  const total = counts.reduce((sum, value) => sum + value, 0)
  if (total <= limit) return counts
  const cells = counts.map((value) => (value > 0 ? Math.max(1, Math.round((value * limit) / total)) : 0))
  const excess = cells.reduce((sum, value) => sum + value, 0) - limit
  const largest = cells.indexOf(Math.max(...cells))
  return cells.map((value, index) => (index === largest ? value - excess : value))
}

const LOCATION_KEYS = [
  'k8s.cluster.name',
  'cluster',
  'zone',
  'topology.kubernetes.io/zone',
  'cloud.availability_zone',
  'cloud.region',
  'region',
]

/** The key that best says where agents run. */
export const locationKey = (keys: string[]) => LOCATION_KEYS.find((key) => keys.includes(key)) ?? 'family'
