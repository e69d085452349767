const REVOKE_AFTER_MS = 60_000

export function download(name: string, type: string, parts: BlobPart[]) {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob(parts, { type }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), REVOKE_AFTER_MS)
}
