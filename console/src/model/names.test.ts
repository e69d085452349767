import { expect, test } from 'vitest'
import { distinctName } from './names'

test('only agents that share a name get the end of their UID', () => {
  const agents = [
    { name: 'vm', uid: '0190-00001d3b5f70' },
    { name: 'vm', uid: '0190-0000f9bca0c5' },
    { name: 'web', uid: '0190-000000000001' },
  ]
  expect(agents.map((agent) => distinctName(agent, agents))).toEqual(['vm (…1d3b5f70)', 'vm (…f9bca0c5)', 'web'])
})
