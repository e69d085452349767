import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { OverlayPreviewSchema } from '../gen/muster/v1/overlay_types_pb'
import { withStages } from './preview'

test('a blocked family takes no place in a stage', () => {
  const families = [{ family: 'a' }, { family: 'b', blocked: 'a bridge' }, { family: 'c' }, { family: 'd' }]
  const rows = withStages(create(OverlayPreviewSchema, { families, stages: [1, 2] }))
  expect(rows.map(({ family, stage }) => `${family}${stage ?? ''}`)).toEqual(['b', 'a1', 'c2', 'd2'])
})
