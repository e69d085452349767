import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { PieceKind, PieceSchema } from '../gen/muster/v1/authoring_pb'
import { addonOf, pieceOf } from './pieces'

test('a receiver belongs to its add-on, and not to an exporter of the same name', () => {
  const pieces = [
    create(PieceSchema, { name: 'otlp', kind: PieceKind.BACKEND, components: ['otlp'] }),
    create(PieceSchema, { name: 'edge', kind: PieceKind.SOURCE, components: ['file_log', 'otlp'] }),
  ]
  expect(pieceOf(pieces, { kind: 'receiver', name: 'otlp' })?.name).toBe('edge')
  expect(pieceOf(pieces, { kind: 'processor', name: 'batch' })).toBeUndefined()
})

test.each([
  ['~muster-addon.nginx.config.yaml', 'nginx'],
  ['~muster-addon.nginx.connection.yaml', 'nginx'],
  ['~muster-overlays.yaml', undefined],
  ['agent.yaml', undefined],
])('the add-on of %s is %s', (name, addon) => expect(addonOf({ name })).toBe(addon))
