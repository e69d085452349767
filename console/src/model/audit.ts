import type { AuditEntry } from '../gen/muster/v1/admin_pb'

/** One line of an export, as `muster audit check` reads it. A terminal would act on the controls that JSON leaves raw. */
export function exportLine({ group, seq, hash, actor, action, object, detail, atMs, prev }: AuditEntry): string {
  const line = JSON.stringify({
    group,
    seq: Number(seq),
    hash,
    actor,
    action,
    object,
    detail,
    at_ms: Number(atMs),
    prev,
  })
  const escaped = (control: string) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`
  return `${line.replace(/[\p{Cc}\p{Bidi_Control}]/gu, escaped)}\n`
}
