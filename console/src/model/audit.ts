import type { AuditEntry } from '../gen/muster/v1/admin_pb'
import { parseRevision } from './format'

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

/** The revision that an event saved, if there is an earlier one to compare it with. */
export function savedRevision({ action, object, detail }: Pick<AuditEntry, 'action' | 'object' | 'detail'>) {
  const revision = parseRevision(/^new revision: revision (\d+) /.exec(detail)?.[1] ?? '')
  return action === 'family.apply' && revision > 1n ? { family: object.replace(/^family\//, ''), revision } : undefined
}
