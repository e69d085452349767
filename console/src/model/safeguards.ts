import { stringify } from 'yaml'
import { field, list } from './yaml'

const oneLine = (value: unknown) =>
  stringify(value, { collectionStyle: 'flow', flowCollectionPadding: false, sortMapEntries: true, lineWidth: 0 }).trim()

/** The policies and leak tests of a parsed family manifest, each in one form whatever its layout. */
export function safeguardsOf(manifest: unknown): string[] {
  const spec = field(manifest, 'spec')
  return [
    ...list(field(spec, 'policies')).map((policy) => `policy ${oneLine(policy)}`),
    ...list(field(spec, 'tests')).map((test) => `leak test ${oneLine(test)}`),
  ]
}
