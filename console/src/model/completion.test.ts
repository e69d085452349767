import { expect, test } from 'vitest'
import { placeAt, suggestions } from './completion'

const COMPONENTS = [
  { kind: 'processor', type: 'redaction', agents: 4n, settings: ['blocked_values'] },
  { kind: 'exporter', type: 'otlp', agents: 4n, settings: ['endpoint', 'tls.insecure', 'tls.ca_file'] },
]

/** The labels that are offered at `^` in a role's config. */
function labels(config: string) {
  const text = `spec:\n  roles:\n    - name: a\n      config: |\n${config.replace(/^/gm, '        ')}\n      selector: x`
  const place = placeAt(text.replace('^', ''), text.indexOf('^'))
  return place && suggestions(place, COMPONENTS).map(({ label }) => label)
}

test('offers the components of a section, and the settings of a component', () => {
  expect(labels('processors:\n  batch: {}\n\n  # a comment\n  red^')).toEqual(['redaction'])
  expect(labels('exporters:\n  otlp/eu:\n    ^')).toEqual(['endpoint', 'tls'])
  expect(labels('exporters:\n  otlp/eu:\n    endpoint: x\n    tls:\n      in^')).toEqual(['insecure', 'ca_file'])
})

test('offers the defined components in a pipeline, in both styles of list', () => {
  const defined = '\nprocessors:\n  batch:\n    timeout: 1s\n  redaction/a: {}\nconnectors:\n  count:'
  const logs = 'service:\n  pipelines:\n    logs:\n      '
  expect(labels(`${logs}processors: [batch, r^]${defined}`)).toEqual(['batch', 'redaction/a'])
  expect(labels(`${logs}processors:\n      - batch\n      - ^${defined}`)).toEqual(['batch', 'redaction/a'])
  expect(labels(`${logs}exporters: [^${defined}`)).toEqual(['count'])
})

test('offers nothing in a value or outside a config', () => {
  expect(labels('exporters:\n  otlp:\n    endpoint: lo^')).toBeUndefined()
  expect(placeAt('spec:\n  pre', 11)).toBeUndefined()
})

test("a role's own tab completes the same, except inside a block of text", () => {
  const text = 'exporters:\n  otlp:\n    tls:\n      '
  const place = placeAt(text, text.length, true)
  expect(place && suggestions(place, COMPONENTS).map(({ label }) => label)).toEqual(['insecure', 'ca_file'])

  const script = 'exporters:\n  otlp:\n    ca_pem: |\n      '
  expect(placeAt(script, script.length, true)).toBeUndefined()
})
