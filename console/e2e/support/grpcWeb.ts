import type { Request } from '@playwright/test'

/** A frame begins with one byte of flags and four of length. */
const HEADER_BYTES = 5
const TRAILERS = 0x80

function frame(flags: number, payload: Uint8Array) {
  const header = Buffer.alloc(HEADER_BYTES)
  header.writeUInt8(flags)
  header.writeUInt32BE(payload.length, 1)
  return Buffer.concat([header, payload])
}

/** The encoded message of a unary call. */
export const messageOf = (request: Request) => request.postDataBuffer()?.subarray(HEADER_BYTES) ?? new Uint8Array()

/** A successful response, for `route.fulfill`. */
export const grpcWebResponse = (message: Uint8Array) => ({
  contentType: 'application/grpc-web+proto',
  body: Buffer.concat([frame(0, message), frame(TRAILERS, Buffer.from('grpc-status: 0\r\n'))]),
})
