import { expect, test } from 'vitest'
import { isLoopback } from './connect'

test('knows a loopback endpoint by its host alone', () => {
  const local = ['ws://127.0.0.1:4320/v1/opamp', 'wss://LOCALHOST/', 'ws://[::1]:4320', 'ws://a.localhost']
  const remote = ['wss://localhost.example.com/', 'ws://10.127.0.1:4320', 'wss://muster/localhost']
  expect([...local, ...remote].filter(isLoopback)).toEqual(local)
})
