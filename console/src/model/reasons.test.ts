import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { AgentSchema } from '../gen/muster/v1/agents_pb'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { Connection, DeliveryState, ReasonKind } from '../gen/muster/v1/types_pb'
import { describeCause, describeConditions } from './reasons'
import { healthStatus } from './status'

test('causes are told in order, after the text that an older release stored', () => {
  const causes = [
    { message: 'halted by ana' },
    { kind: ReasonKind.FAILURES, message: '1 agent rejected the new config', role: 'agent', wave: 2n },
    { kind: ReasonKind.ROLLBACK_FINISHED, message: '2 agents are on the previous config again' },
  ]
  expect(describeCause(create(RolloutSchema, { causes }))).toBe(
    'halted by ana. Wave 2 of agent: 1 agent rejected the new config. 2 agents are on the previous config again',
  )
})

test('health names the worst problem that the server states', () => {
  const { LOSING, BACKLOG, SOURCE_STOPPED, FLOWING } = DeliveryState
  const health = (fields: MessageInitShape<typeof AgentSchema>) => {
    const agent = create(AgentSchema, fields)
    const { tone, label } = healthStatus({ ...agent, connection: Connection.CONNECTED })
    return `${tone} ${label}`
  }
  const having = (state: DeliveryState, failing = false, onDisk = false, healthy = true) =>
    health({ healthy, deliveryStatus: { state, problems: [{ state, failing, onDisk }] } })

  expect(health({ healthy: true, deliveryStatus: { state: FLOWING } })).toBe('ok healthy')
  expect(having(LOSING, true)).toBe('bad losing data')
  expect(having(BACKLOG, true)).toBe('bad stalled backlog')
  expect(having(BACKLOG, true, true)).toBe('bad queuing on disk')
  expect(having(BACKLOG)).toBe('warn backlog')
  expect(having(SOURCE_STOPPED)).toBe('warn source stopped')
  expect(having(SOURCE_STOPPED, false, false, false)).toBe('bad unhealthy')
})

test('a problem with delivery is shown once, with its amount', () => {
  const conditionReasons = [
    { kind: ReasonKind.LOSING_DATA, message: 'losing data: exporter otlp' },
    { kind: ReasonKind.DUPLICATE_UID, message: 'duplicate uid' },
  ]
  const deliveryStatus = { problems: [{ summary: 'exporter otlp dropped 31 records' }] }

  expect(describeConditions(create(AgentSchema, { conditionReasons, deliveryStatus }))).toEqual([
    'Exporter otlp dropped 31 records',
    'Duplicate uid',
  ])
})
