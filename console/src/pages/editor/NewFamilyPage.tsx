import { useFleetEditDenial, useTeams } from '../../api/caller'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { FamilyLink } from '../../components/links'
import type { Family } from '../../gen/muster/v1/families_pb'
import { plural } from '../../model/format'
import { familyTemplate, narrowedFamily, nextPrecedence, ownedBy } from '../../model/templates'
import { paths } from '../../paths'
import { LinkButton } from '../../ui/Button'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { ManifestEditor } from './ManifestEditor'

const PARENT = { label: 'Families', to: '/families' }
const OWNERS_SHOWN = 20
const ONCE = { poll: POLL.never, uncached: true }

export default function NewFamilyPage() {
  const url = useUrlState()
  const agent = url.get('agent')
  const [team] = useTeams()
  const imported = useApi(rpc.importFamily, { agent, name: url.get('name') }, { ...ONCE, enabled: agent !== '' })
  const existing = useApi(rpc.listFamilies, { pageSize: 1000 }, { ...ONCE, enabled: agent === '' })

  if (agent)
    return (
      <Loaded query={imported}>
        {({ yaml }) => (
          <ManifestEditor title="Import a family" parent={PARENT} initialText={team ? ownedBy(yaml, team) : yaml} />
        )}
      </Loaded>
    )
  return <Loaded query={existing}>{({ families }) => <FromSelector key={url.href({})} families={families} />}</Loaded>
}

/** Agents that have an owner keep its config and safeguards, unless the user asks for the empty template. */
function FromSelector({ families }: { families: Family[] }) {
  const url = useUrlState()
  const [selector, copy] = [url.get('selector'), url.get('copy')]
  const asks = selector !== '' && copy === '' && url.get('template') === ''
  const owners = useApi(rpc.groupAgents, { selector, by: 'family', limit: OWNERS_SHOWN }, { ...ONCE, enabled: asks })
  const revision = families.find(({ name }) => name === copy)?.stable
  const copied = useApi(
    rpc.getManifest,
    { object: { case: 'family', value: copy }, revision },
    { ...ONCE, enabled: copy !== '' },
  )
  const [team] = useTeams()
  const precedence = nextPrecedence(families)
  const editor = (text: string) => <ManifestEditor title="New family" parent={PARENT} initialText={text} />

  if (copy)
    return (
      <Loaded query={copied}>
        {({ yaml, redacted }) =>
          redacted ? (
            <Notice tone="bad">
              The config of {copy} has secrets that are hidden from you, so you cannot copy it.
            </Notice>
          ) : (
            editor(narrowedFamily(yaml, selector, precedence, team && `${copy}-copy`))
          )
        }
      </Loaded>
    )
  if (!asks) return editor(familyTemplate(selector, selector ? precedence : undefined, team))
  return (
    <Loaded query={owners}>
      {({ groups }) => {
        // A team can neither edit nor copy a family that is not its own.
        const owned = groups.filter(({ value }) => (team ? families.some(({ name }) => name === value) : value !== ''))
        return owned.length > 0 ? (
          <Choice selector={selector} owners={owned} />
        ) : (
          editor(familyTemplate(selector, groups.some(({ value }) => value !== '') ? precedence : undefined, team))
        )
      }}
    </Loaded>
  )
}

function Choice({ selector, owners }: { selector: string; owners: { value: string; agents: bigint }[] }) {
  const url = useUrlState()
  // A canary stores a plan.
  const canaryDenial = useFleetEditDenial()
  return (
    <Page
      title="Change these agents"
      parent={{ label: 'Agents', to: paths.agents({ selector }) }}
      status={<code className="pill">{selector}</code>}
      actions={<LinkButton to={url.href({ template: 'empty' })}>Start from an empty template</LinkButton>}
    >
      {owners.map(({ value: family, agents }) => (
        <Card key={family} title={`${plural(agents, 'agent')} in ${family}`} flush>
          <ul className="list">
            <li className="item choice">
              <p className="grow">
                <strong className="block">Try a change on them first</strong>
                Edit <FamilyLink name={family} /> and make these agents the first wave of their roles. They keep its
                policies, and the other agents follow when you promote the canary.
              </p>
              <div>
                <LinkButton
                  variant="primary"
                  to={paths.editFamily(family, { canary: selector })}
                  disabledReason={canaryDenial}
                >
                  Canary on these agents
                </LinkButton>
              </div>
            </li>
            <li className="item choice">
              <p className="grow">
                <strong className="block">Give them a config of their own</strong>
                Start a family from a copy of their configs and policies. They leave {family}, and its later changes do
                not reach them.
              </p>
              <div>
                <LinkButton to={url.href({ copy: family })}>New family from their config</LinkButton>
              </div>
            </li>
          </ul>
        </Card>
      ))}
    </Page>
  )
}
