import { Code, ConnectError } from '@connectrpc/connect'
import { AdviceSchema } from '../gen/muster/v1/types_pb'
import { describeAdvice } from '../model/advice'

export const hasCode = (error: unknown, ...codes: Code[]) => error instanceof ConnectError && codes.includes(error.code)

/** `fetch` rejects with a TypeError when it gets no response. */
const isNetworkError = (error: unknown) => error instanceof ConnectError && error.cause instanceof TypeError

/** Whether the same request may succeed later. A change that failed this way may have been stored. */
export const isTransient = (error: unknown) =>
  isNetworkError(error) || hasCode(error, Code.Unavailable, Code.DeadlineExceeded)

export function errorMessage(error: unknown): string {
  if (isNetworkError(error)) return 'The server cannot be reached.'
  if (!(error instanceof ConnectError)) return error instanceof Error ? error.message : String(error)

  const [advice] = error.findDetails(AdviceSchema)
  if (advice) return describeAdvice(advice)
  return error.rawMessage || `The request failed (${Code[error.code]}).`
}
