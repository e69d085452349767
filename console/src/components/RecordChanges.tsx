import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { call, rpc } from '../api/client'
import { RecordChangeKind, type ReviewContentResponse, type RoleContent } from '../gen/muster/v1/authoring_pb'
import type { Manifest } from '../gen/muster/v1/families_pb'
import { plural } from '../model/format'
import { TextField } from '../ui/fields'
import { Loaded } from '../ui/Loaded'
import { ToneIcon } from '../ui/Notice'
import { Card } from '../ui/Page'

/** One more than OTLP JSON may have, so that the server refuses a larger file. It uses only the start of a log. */
const READ_BYTES_MAX = 2 ** 20 + 1
const ADDITIONS = [RecordChangeKind.FIELD_ADDED, RecordChangeKind.NEW]

async function sampleOf(file: File) {
  return { name: file.name, content: new Uint8Array(await file.slice(0, READ_BYTES_MAX).arrayBuffer()) }
}

interface Props {
  /** A family with an edit. While it is unset, as for a text with errors, the chosen samples are kept. */
  manifest?: Pick<Manifest, 'path' | 'yaml'>
}

/** What an edit does to records. Nothing is shown for an edit that cannot change one. */
export function RecordChanges({ manifest }: Props) {
  const [files, setFiles] = useState<File[]>([])
  const review = useQuery({
    queryKey: ['records', manifest, files.map(({ name, lastModified }) => [name, lastModified])],
    queryFn: async ({ signal }) =>
      call(rpc.reviewContent, { manifest, samples: await Promise.all(files.map(sampleOf)) }, signal),
    enabled: manifest !== undefined,
    refetchOnWindowFocus: false,
    gcTime: 0,
  })
  const { data, error } = review
  const hasResult = data ? data.roles.length + data.notChecked.length > 0 : error !== null
  if (!hasResult && files.length === 0) return null

  return (
    <Card title="Records">
      <div className="stack">
        {manifest && <Loaded query={review}>{(response) => <Changes review={response} />}</Loaded>}
        <TextField
          label="Samples"
          type="file"
          multiple
          hint="Logs or OTLP JSON of earlier traffic. They are not stored."
          onChange={({ target }) => setFiles([...(target.files ?? [])])}
        />
      </div>
    </Card>
  )
}

function Changes({ review: { roles, notChecked, generated } }: { review: ReviewContentResponse }) {
  const gaps = [
    ...notChecked.map((why) => `Not checked. ${why}`),
    ...(generated ? ['These records are generated. Choose samples to check real content.'] : []),
  ]
  return (
    <ul className="list" aria-live="polite">
      {roles.map((role) => (
        <OfRole
          key={`${role.role} ${role.row}`}
          content={role}
          noun={generated ? 'generated record' : 'sample record'}
        />
      ))}
      {gaps.map((text) => (
        <li key={text} className="item muted">
          <ToneIcon tone="muted" />
          {text}
        </li>
      ))}
    </ul>
  )
}

function OfRole({
  content: { role, row, records, changes, moreChanges },
  noun,
}: {
  content: RoleContent
  noun: string
}) {
  const name = row ? `${role}, row ${row}` : role
  return (
    <>
      {changes.length === 0 && (
        <li className="item">
          <ToneIcon tone="ok" />
          {name}: no change in {plural(records, noun)}
        </li>
      )}
      {changes.map(({ kind, summary, example }) => (
        <li key={summary} className="item">
          <ToneIcon tone={ADDITIONS.includes(kind) ? 'info' : 'warn'} />
          <span className="grow prewrap">
            {name}: {summary}
            {example && <span className="block mono muted">{example}</span>}
          </span>
        </li>
      ))}
      {moreChanges > 0 && (
        <li className="item muted">
          {name}: and {plural(moreChanges, 'more change')}
        </li>
      )}
    </>
  )
}
