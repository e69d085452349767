import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { Code, ConnectError } from '@connectrpc/connect'
import { expect, test } from 'vitest'
import { errorMessage } from '../api/errors'
import { AdviceSchema, RemedyKind } from '../gen/muster/v1/types_pb'
import { describeAdvice } from './advice'

const advice = (...parts: NonNullable<MessageInitShape<typeof AdviceSchema>['parts']>) =>
  create(AdviceSchema, { parts })

test("an error's remedies name the console's fields", () => {
  const value = advice(
    { text: 'r7 is not rolled out: ' },
    { text: 'pass `--revision 7`', remedy: RemedyKind.REVISION, value: '7' },
  )
  const error = new ConnectError('for the CLI', Code.FailedPrecondition, undefined, [{ desc: AdviceSchema, value }])
  expect(errorMessage(error)).toBe('r7 is not rolled out: set Revision to 7')
})

test('plain text and a remedy of a newer release stay as they are', () => {
  const unknown: number = 9999
  const text = describeAdvice(advice({ text: '`--name` is not a port: ' }, { text: 'pass `--new`', remedy: unknown }))
  expect(text).toBe('`--name` is not a port: pass `--new`')
})
