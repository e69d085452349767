import { ConfigFiles } from '../../components/ConfigFiles'
import type { ConfigFile } from '../../gen/muster/v1/agents_pb'
import type { Revision, Role, RoleCollector } from '../../gen/muster/v1/families_pb'
import { revision as revisionLabel, shortHash } from '../../model/format'
import { GENERATED_FILE } from '../../model/overlay'
import { addonOf } from '../../model/pieces'
import { COLLECTOR_FILE } from '../../model/versions'
import { Badge } from '../../ui/Badge'
import { Card, Facts } from '../../ui/Page'
import { AddonFiles } from './AddonFiles'
import { VariablesCard } from './VariablesCard'

/** The files of each role of a revision. */
export function RoleConfigs({ revision }: { revision: Revision }) {
  return (
    <>
      {revision.roles.map((role) => (
        <RoleConfig key={role.name} role={role} revision={revision} />
      ))}
      {revision.variables && <VariablesCard variables={revision.variables} />}
    </>
  )
}

function RoleConfig({ role, revision }: { role: Role; revision: Revision }) {
  const { name, selector, after, config, collector, addons } = role
  const origins = revision.overlays.map((overlay) => `${overlay.name} ${revisionLabel(overlay.version)}`).join(', ')
  const withOrigin = (file: ConfigFile) =>
    file.name === GENERATED_FILE ? { ...file, note: `read-only, generated from the overlays ${origins}` } : file
  const ownFiles = config.filter(
    (file) => !addons.some((addon) => addon.name === addonOf(file)) && !(collector && file.name === COLLECTOR_FILE),
  )

  return (
    <Card
      title={`Role ${name}`}
      flush
      aside={
        <>
          {after.length > 0 && <span>after {after.join(', ')}</span>}
          {role.replacesLocalConfig && <Badge tone="muted" label="replaces local config" />}
          <code className="pill">{selector}</code>
        </>
      }
    >
      {collector && <Collector collector={collector} />}
      <ConfigFiles label={`Config of role ${name}`} files={ownFiles.map(withOrigin)} />
      {addons.map((addon) => (
        <AddonFiles key={addon.name} addon={addon} files={config.filter((file) => addonOf(file) === addon.name)} />
      ))}
    </Card>
  )
}

function Collector({ collector }: { collector: RoleCollector }) {
  const packages = collector.packages.map(({ os, arch, url, sha256, signed }): [string, string] => [
    `${os}/${arch}`,
    `${url} (SHA-256 ${shortHash(sha256)}, ${signed ? 'signed' : 'not signed'})`,
  ])
  return (
    <div className="card-body">
      <Facts facts={{ Collector: collector.version, ...Object.fromEntries(packages) }} />
    </div>
  )
}
