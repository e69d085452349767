import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { PieceKind, PieceSchema } from '../gen/muster/v1/authoring_pb'
import { addonOf, piecesOf, rateLabel } from './pieces'

const { SOURCE, FILTER, BACKEND, UNSPECIFIED } = PieceKind

const piece = (name: string, kind: PieceKind, role = 'agent') => create(PieceSchema, { name, kind, role })

test('a role lists its own pieces in the order in which records pass them', () => {
  const pieces = [
    piece('log-level', UNSPECIFIED),
    piece('otlp_http', BACKEND),
    piece('otlp', SOURCE),
    piece('kafka', SOURCE, 'gateway'),
    piece('filter/noise', FILTER),
    piece('nginx', SOURCE),
  ]
  const names = piecesOf(pieces, 'agent').map(({ name }) => name)
  expect(names).toEqual(['otlp', 'nginx', 'filter/noise', 'otlp_http', 'log-level'])
})

test('a rate of zero differs from no measurement', () => {
  const filter = piece('filter/noise', FILTER)
  expect(rateLabel({ ...filter, recordsPerSecond: 0 })).toBe('0/s dropped')
  expect(rateLabel(filter)).toBeUndefined()
})

test.each([
  ['~muster-addon.nginx.config.yaml', 'nginx'],
  ['~muster-addon.nginx.connection.yaml', 'nginx'],
  ['~muster-overlays.yaml', undefined],
  ['agent.yaml', undefined],
])('the add-on of %s is %s', (name, addon) => expect(addonOf({ name })).toBe(addon))
