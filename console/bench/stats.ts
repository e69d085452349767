export const mean = (values: number[]) => values.reduce((total, value) => total + value, 0) / values.length

export const round = (value: number) => Math.round(value * 100) / 100

/** Interpolates between the two nearest ranks. */
export function quantile(values: number[], fraction: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  const rank = (sorted.length - 1) * fraction
  const [below, above] = [sorted[Math.floor(rank)], sorted[Math.ceil(rank)]]
  if (below === undefined || above === undefined) throw new Error('There are no measurements.')
  return below + (above - below) * (rank % 1)
}

export const spread = (values: number[]) => ({
  median: round(quantile(values, 0.5)),
  min: round(quantile(values, 0)),
  max: round(quantile(values, 1)),
  rounds: values.map(round),
})
