import { useMemo } from 'react'
import { PipelineDiagram, type Annotation } from '../../components/PipelineDiagram'
import type { Manifest } from '../../model/manifest'
import { compare, pipelinesOf, type Component } from '../../model/pipeline'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

type Role = Manifest['families'][number]['roles'][number]

const pipelinesOfRole = (role?: Role) =>
  pipelinesOf([...(role?.configs ?? []), ...(role?.addons.flatMap(({ configs }) => configs) ?? [])])

/** The pipelines of a role and its add-ons, as the text defines them. `stored` are the roles that the edit began with. */
export function DraftPipelines({ role, stored }: { role: Role; stored?: Role[] }) {
  const pipelines = useMemo(() => {
    const edited = pipelinesOfRole(role)
    // A text that is not valid YAML for a moment does not remove everything.
    if (!stored || pipelinesOf(role.configs).length === 0) return edited
    return compare(pipelinesOfRole(stored.find(({ name }) => name === role.name)), edited)
  }, [role, stored])

  const addonOfReceiver = useMemo(() => {
    const receiversOf = (configs: string[]) => pipelinesOf(configs).flatMap(({ receivers }) => receivers)
    return new Map(role.addons.flatMap((addon) => receiversOf(addon.configs).map(({ name }) => [name, addon])))
  }, [role])

  function annotate({ kind, name }: Component): Annotation {
    const addon = kind === 'receiver' && addonOfReceiver.get(name)
    if (!addon) return {}
    return {
      note: `Add-on ${addon.name}${addon.follows ? '. Its records go on through the pipeline that it follows' : ''}`,
    }
  }

  return (
    <Card title={`Pipelines of role ${role.name}`} flush>
      {pipelines.length > 0 ? (
        <PipelineDiagram pipelines={pipelines} annotate={annotate} />
      ) : (
        <Empty title="Nothing to draw">The config has no pipelines, or is not valid YAML.</Empty>
      )}
    </Card>
  )
}
