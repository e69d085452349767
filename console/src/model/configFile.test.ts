import { expect, test } from 'vitest'
import { configText } from './configFile'

const read = (...bytes: number[]) => configText(new File([new Uint8Array(bytes)], 'config.yaml'))

test('UTF-8 is read, and UTF-16 with a byte order mark', async () => {
  expect(await read(0xef, 0xbb, 0xbf, 0xc3, 0xb6)).toBe('ö')
  expect(await read(0xff, 0xfe, 0xf6, 0)).toBe('ö')
  expect(await read(0xfe, 0xff, 0, 0xf6)).toBe('ö')
})

test('anything else is refused with its cause', async () => {
  await expect(read(0x61, 0xf6)).rejects.toThrow('not valid UTF-8')
  await expect(read(0x61, 0)).rejects.toThrow('without a byte order mark')
})
