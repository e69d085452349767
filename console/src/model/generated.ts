import type { ConfigFile } from '../gen/muster/v1/agents_pb'
import { plural } from './format'
import { GENERATED_FILE } from './overlay'
import { field, isRecord, tryParse } from './yaml'

/** An add-on's `.config.yaml` is what its author wrote. */
export const isGenerated = ({ name }: ConfigFile) => /^[~!]muster-/.test(name) && !name.endsWith('.config.yaml')

/** Whether a changed path is in a component that counts sensitive data. Changes to pipelines never are. */
export const isCounting = (path: string) =>
  /^(processors|connectors|exporters)\W+(transform|filter|sensitive_data|forward|nop)\/muster\.count\./.test(path)

/** The IDs of the processors that overlays add. */
export function overlayProcessors(delivered: ConfigFile[]): string[] {
  const processors = field(tryParse(delivered.find(({ name }) => name === GENERATED_FILE)?.body ?? ''), 'processors')
  return isRecord(processors) ? Object.keys(processors) : []
}

/** Replaces the block under each of these keys with a comment, and leaves every other line as it is. */
export function foldKeys(yaml: string, keys: string[]): string {
  const heads = new Set(keys.map((key) => `${key}:`))
  const kept: { line: string; hidden: number }[] = []
  let foldsBelow = Infinity
  for (const line of yaml.trimEnd().split('\n')) {
    const indent = line.trim() ? line.search(/\S/) : Infinity
    const head = kept.at(-1)
    if (head && indent > foldsBelow) head.hidden++
    else {
      kept.push({ line, hidden: 0 })
      foldsBelow = heads.has(line.trim()) ? indent : Infinity
    }
  }
  return kept.map(({ line, hidden }) => (hidden > 0 ? `${line} # ${plural(hidden, 'line')} folded` : line)).join('\n')
}
