import { randomBytes } from 'node:crypto'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { expect } from '@playwright/test'

const REPORTS_STATUS_AND_HEALTH = 0x801

/** Sends one AgentToServer message from a new, unhealthy agent. The simulator cannot report arbitrary text. */
export async function reportOnce(url: string, attributes: Record<string, string>, error: string) {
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
  writer.tag(4, WireType.Varint).uint64(REPORTS_STATUS_AND_HEALTH)
  field(5).fork() // health
  field(3).string(error).join()

  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/x-protobuf' },
    body: writer.finish(),
  })
  expect(response.status).toBe(200)
}
