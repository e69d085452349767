/** Reads UTF-8, or UTF-16 with a byte order mark, and refuses anything else, as the CLI does. */
export async function configText(file: File | undefined): Promise<string> {
  const bytes = new Uint8Array((await file?.arrayBuffer()) ?? new ArrayBuffer(0))
  const encoding = { '255,254': 'UTF-16LE', '254,255': 'UTF-16BE' }[bytes.subarray(0, 2).join()] ?? 'UTF-8'

  let text: string
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch (cause) {
    throw new Error(`The file is not valid ${encoding}. Save it as UTF-8.`, { cause })
  }

  if (text.includes('\0')) {
    throw new Error('The file is binary, or UTF-16 without a byte order mark. Save it as UTF-8 text.')
  }
  return text
}
