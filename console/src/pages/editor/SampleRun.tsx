import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { call, rpc } from '../../api/client'
import { Bypassed, SampleError } from '../../components/SampleNotices'
import type { RunSampleResponse } from '../../gen/muster/v1/authoring_pb'
import { plural } from '../../model/format'
import type { Manifest } from '../../model/manifest'
import { SAMPLES } from '../../model/samples'
import { Button } from '../../ui/Button'
import { Select, TextArea } from '../../ui/fields'
import { Modal } from '../../ui/Modal'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { TextChanges } from './TextChanges'
import { asManifests } from './validate'

type Signal = keyof typeof SAMPLES

/** Sends sample data through a role's pipelines. The sample outlives the dialog, so that it can be run after each edit. */
export function SampleRun({
  family,
  disabledReason,
}: {
  family: Manifest['families'][number]
  disabledReason?: string
}) {
  const [open, setOpen] = useState(false)
  const [form, setForm] = useState({ role: '', row: '', signal: 'logs', input: SAMPLES.logs })
  const roles = family.roles.map(({ name }) => name)
  const role = roles.includes(form.role) ? form.role : (roles[0] ?? '')
  const row = family.rows.includes(form.row) ? form.row : ''
  const run = useMutation({
    mutationFn: () => call(rpc.runSample, { manifest: asManifests(family.yaml)[0], role, row, input: form.input }),
  })
  function change(changes: Partial<typeof form>) {
    setForm({ ...form, ...changes })
    run.reset()
  }
  function close() {
    setOpen(false)
    run.reset()
  }

  return (
    <>
      <Button disabledReason={disabledReason} onClick={() => setOpen(true)}>
        Try a sample
      </Button>
      {open && (
        <Modal title="Try a sample" wide onClose={close}>
          <p className="muted">Runs your text in a collector on the server. Nothing is saved or exported.</p>
          <div className="inline-fields">
            <Select
              label="Sample"
              options={Object.keys(SAMPLES)}
              value={form.signal}
              onChange={({ target: { value } }) => change({ signal: value, input: SAMPLES[value as Signal] })}
            />
            <Select
              label="Role"
              options={roles}
              value={role}
              onChange={({ target }) => change({ role: target.value })}
            />
            {family.rows.length > 0 && (
              <Select
                label="Row"
                options={[['', 'default, or the first'], ...family.rows]}
                value={row}
                onChange={({ target }) => change({ row: target.value })}
              />
            )}
          </div>
          <TextArea
            label="Input"
            hint="OTLP JSON, up to 1 MiB."
            className="mono"
            rows={8}
            value={form.input}
            onChange={({ target }) => change({ input: target.value })}
          />
          <div className="row end">
            <Button onClick={close}>Close</Button>
            <Button
              variant="primary"
              disabledReason={run.isPending ? 'The collector is running.' : undefined}
              onClick={() => run.mutate()}
            >
              {run.isPending ? 'Running…' : 'Run'}
            </Button>
          </div>
          {run.error && <SampleError error={run.error} />}
          {run.data && <Outputs result={run.data} />}
        </Modal>
      )}
    </>
  )
}

function Outputs({ result: { input, outputs, bypassed, binary } }: { result: RunSampleResponse }) {
  return (
    <>
      <Bypassed components={bypassed} />
      {outputs.length === 0 && <Empty title="No pipeline of this role carries the sample's signal" />}
      {outputs.map(({ exporter, json, records }) => (
        <Card key={exporter} title={`Exporter ${exporter}`} aside={plural(records, 'record')} flush>
          {json === '' ? (
            <Empty title="Nothing arrived" />
          ) : json === input ? (
            <Empty title="The sample arrived unchanged" />
          ) : (
            <TextChanges label={`Sample before and after, at ${exporter}`} before={`${input}\n`} after={`${json}\n`} />
          )}
        </Card>
      ))}
      {binary && <small>Run with {binary.version || binary.name}.</small>}
    </>
  )
}
