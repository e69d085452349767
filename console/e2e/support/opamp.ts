import { randomBytes } from 'node:crypto'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { expect } from '@playwright/test'

const REPORTS_STATUS_AND_HEALTH = 0x801
const ACCEPTS_AND_REPORTS_CONFIG = 0x1006

/** Sends one AgentToServer message from a new agent, which is unhealthy if it has an error. The simulator cannot report arbitrary text. */
export async function reportOnce(url: string, attributes: Record<string, string>, error: string, config = '') {
  const writer = new BinaryWriter()
  const field = (number: number) => writer.tag(number, WireType.LengthDelimited)
  field(1).bytes(randomBytes(16)) // instance_uid
  field(3).fork() // agent_description
  for (const [key, value] of Object.entries(attributes)) {
    field(2).fork() // non_identifying_attributes
    field(1).string(key)
    field(2).fork() // AnyValue
    field(1).string(value).join().join()
  }
  writer.join()
  writer.tag(4, WireType.Varint).uint64(REPORTS_STATUS_AND_HEALTH | (config ? ACCEPTS_AND_REPORTS_CONFIG : 0))
  field(5).fork() // health
  writer.tag(1, WireType.Varint).bool(!error)
  field(3).string(error).join()
  if (config) {
    // effective_config.config_map.config_map[""].body
    for (const number of [6, 1, 1, 2]) field(number).fork()
    field(1).string(config).join().join().join().join()
  }

  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/x-protobuf' },
    body: writer.finish(),
  })
  expect(response.status).toBe(200)
}
