import { call, rpc } from '../../api/client'
import { ConfigFileFields } from '../../components/ConfigFileFields'
import { configText } from '../../model/configFile'
import { Action } from '../../ui/Action'
import { download } from '../../ui/download'
import { Checkbox, Select, TextField } from '../../ui/fields'

const COUNTS: [string, string][] = [
  ['', 'As before, or if the config reports to Muster'],
  ['true', 'Yes'],
  ['false', 'No, only mask'],
]

const words = (text: string) => text.split(/[\s,]+/).filter(Boolean)

/** From `KEY=VALUE` pairs, separated by commas or spaces. */
function attributes(text: string): Record<string, string> {
  return Object.fromEntries(
    words(text).map((pair) => {
      const at = pair.indexOf('=')
      if (at < 1) throw new Error(`Write the attribute ${pair} as KEY=VALUE.`)
      return [pair.slice(0, at), pair.slice(at + 1)]
    }),
  )
}

export function RenderAction({ onNotes }: { onNotes: (notes: string[]) => void }) {
  return (
    <Action
      label="Render a file"
      title="Render overlays into a file"
      description="For collectors that Argo CD or Flux configures. Commit the file that you get."
      run={async ({ value, file }) => {
        const endpoint = value('reportTo').trim()
        const report = { endpoint, privateCa: value('privateCa') !== '', attributes: attributes(value('attributes')) }

        const rendered = await call(rpc.renderOverlays, {
          file: await configText(file('file')),
          select: value('select'),
          exclude: words(value('exclude')),
          overlays: words(value('overlays')),
          counts: value('counts') ? value('counts') === 'true' : undefined,
          native: value('native') !== '',
          flux: value('flux') !== '',
          prune: value('prune') !== '',
          remove: value('remove') !== '',
          report: endpoint ? report : undefined,
          reportOnly: value('reportOnly') !== '',
        })
        onNotes(rendered.notes)
        if (!rendered.changed) return 'The file is up to date.'
        download(file('file')?.name ?? 'config.yaml', 'application/octet-stream', [rendered.file])
        return 'Downloaded the rendered file.'
      }}
    >
      <ConfigFileFields hint="The output of Helm or Kustomize, other manifests, a collector config or Helm values." />
      <TextField label="More overlays" name="overlays" hint="Those that select only some families or roles." />
      <TextField label="Exclude" name="exclude" hint="Configs to leave alone, or overlay/NAME to do without one." />
      <TextField
        label="Report to"
        name="reportTo"
        placeholder="wss://muster.muster.svc:4320/v1/opamp"
        hint="Adds the report-only settings, for proof. Pods read the key token of the Secret muster."
      />
      <Checkbox label="Pods verify that URL with the key ca.crt of the Secret" name="privateCa" />
      <Checkbox label="Add these settings even if no overlay is stable" name="reportOnly" />
      <TextField label="Attributes to report" name="attributes" placeholder="k8s.cluster.name=prod-1" />
      <Select label="Count matches" name="counts" options={COUNTS} />
      <Checkbox label="The collector has Muster's processor" name="native" />
      <Checkbox label="Flux substitutes variables in the result" name="flux" />
      <Checkbox label="Prune processors that no stable overlay replaces" name="prune" />
      <Checkbox label="Only remove an earlier rendering" name="remove" />
    </Action>
  )
}
