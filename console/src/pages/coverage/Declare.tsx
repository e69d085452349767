import { useId, useState } from 'react'
import { call, rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { namedQuery, POLL, usePolled } from '../../api/query'
import { SelectorInput } from '../../components/SelectorInput'
import { Permission } from '../../gen/muster/v1/types_pb'
import { expectedLabel } from '../../model/coverage'
import { capitalize } from '../../model/format'
import { Action, type Submission } from '../../ui/Action'
import { TextField } from '../../ui/fields'
import { useDebounced } from '../../ui/hooks'
import { Skeleton } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'

const FILE_MIB_MAX = 30
const DEBOUNCE_MS = 400
const REPLACES = 'This replaces any expectation with the same name.'

const common = ({ value, idempotencyKey }: Submission) => ({
  name: value('name'),
  selector: value('selector'),
  environment: value('environment'),
  idempotencyKey,
})

/** The server detects the encoding, so it gets the bytes as they were saved. */
async function content(file: File | undefined) {
  if (!file) throw new Error('Choose a file.')
  if (file.size > FILE_MIB_MAX * 2 ** 20) {
    throw new Error(`${file.name} exceeds ${FILE_MIB_MAX} MiB. For a large cluster, use \`kubectl get nodes -o name\`.`)
  }
  return new Uint8Array(await file.arrayBuffer())
}

export function DeclareCount() {
  return (
    <Action
      label="Declare a count"
      title="Expect a number of agents"
      description={REPLACES}
      permission={Permission.EDIT}
      run={async (form) => {
        await call(rpc.setExpectation, { ...common(form), count: BigInt(Number(form.value('count'))) })
        return `Set the expectation ${form.value('name')}.`
      }}
    >
      <TextField label="Name" name="name" required autoFocus />
      <TextField label="Minimum number of agents" name="count" type="number" min={1} required />
      <Scope environmentHint="Leave empty to use the selector's, as in env = prod." />
    </Action>
  )
}

export function UploadHosts() {
  return (
    <Action
      label="Upload hosts"
      variant="primary"
      title="Expect a list of hosts"
      wide
      description={REPLACES}
      permission={Permission.EDIT}
      run={async (form) => {
        const hosts = {
          content: await content(form.file('hosts')),
          hostColumn: form.value('hostColumn'),
          environmentColumn: form.value('environmentColumn'),
        }
        await call(rpc.setExpectation, { ...common(form), hosts })
        return `Set the expectation ${form.value('name')}.`
      }}
    >
      <TextField label="Name" name="name" required autoFocus />
      <HostFile />
      <div className="filters">
        <Scope environmentHint="Used for hosts that have none in the file." />
      </div>
    </Action>
  )
}

function Scope({ environmentHint }: { environmentHint: string }) {
  const id = useId()
  const [selector, setSelector] = useState('')
  return (
    <>
      <div className="field">
        <label htmlFor={id}>Selector</label>
        <SelectorInput
          id={id}
          name="selector"
          aria-describedby={`${id}-hint`}
          value={selector}
          onChange={setSelector}
        />
        <small id={`${id}-hint`}>Only these agents count. Leave empty for any.</small>
      </div>
      <TextField label="Environment" name="environment" hint={environmentHint} />
    </>
  )
}

/** The file with its options, and a dry run that shows how the server reads it. */
function HostFile() {
  const [file, setFile] = useState<File>()
  const [columns, setColumns] = useState({ hostColumn: '', environmentColumn: '' })
  const settled = useDebounced(columns, DEBOUNCE_MS)
  const { data, error } = usePolled(
    namedQuery('host list dry run', [file?.name, file?.size, file?.lastModified, settled], async (signal) =>
      call(
        rpc.setExpectation,
        { name: 'preview', dryRun: true, hosts: { content: await content(file), ...settled } },
        signal,
      ),
    ),
    { poll: POLL.never, uncached: true, enabled: file !== undefined },
  )
  const column = (name: keyof typeof columns) => ({
    name,
    placeholder: 'Detect',
    onChange: ({ target }: { target: HTMLInputElement }) => setColumns({ ...columns, [name]: target.value.trim() }),
  })
  return (
    <>
      <TextField
        label="File"
        name="hosts"
        type="file"
        required
        hint="CSV, one host per line, or the output of kubectl get nodes -o json."
        onChange={(event) => setFile(event.target.files?.[0])}
      />
      {error ? (
        <Notice tone="warn" title="The file cannot be used">
          {capitalize(errorMessage(error))}
        </Notice>
      ) : data?.expectation ? (
        <Notice tone="ok" title={expectedLabel(data.expectation)}>
          <code>
            {data.sampleHosts.join(', ')}
            {data.expectation.expected > data.sampleHosts.length && ', …'}
          </code>
          <small className="block">
            <Message text={data.notes.map(capitalize).join('\n')} />
          </small>
        </Notice>
      ) : (
        file && <Skeleton />
      )}
      <div className="filters">
        <TextField label="Host column" hint="A header, or a position from 1." {...column('hostColumn')} />
        <TextField
          label="Environment column"
          hint="A header, a position from 1 or a node label."
          {...column('environmentColumn')}
        />
      </div>
    </>
  )
}
