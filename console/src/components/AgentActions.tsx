import { call, rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import type { ChangedAgents } from '../gen/muster/v1/agents_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { plural } from '../model/format'
import { parseLabels, splitList } from '../model/labels'
import { Action, type ActionProps } from '../ui/Action'
import { ActionMenu } from '../ui/ActionMenu'
import { Checkbox, Select, TextArea, TextField } from '../ui/fields'
import { toast } from '../ui/toast'
import { Backlogs } from './Backlogs'

export type AgentTarget = { uids: string[] } | { selector: string }

const REFUSALS_SHOWN = 5

function report(verb: string, ...results: ChangedAgents[]): undefined {
  const changed = results.reduce((total, result) => total + result.changed, 0n)
  const refused = results.flatMap((result) => result.refused)
  const lines = [
    `${verb} ${plural(changed, 'agent')}.`,
    ...results.flatMap(({ decided }) => decided.map(({ agents, what }) => `${plural(agents, 'agent')}: ${what}`)),
    ...(refused.length > 0 ? [`${plural(refused.length, 'agent')} did not change:`] : []),
    ...refused.slice(0, REFUSALS_SHOWN),
  ]
  toast(lines.join('\n'), refused.length > 0 ? 'warn' : 'ok')
}

async function forget(target: AgentTarget, idempotencyKey: string): Promise<ChangedAgents[]> {
  if ('selector' in target) return [await call(rpc.forgetAgents, { ...target, idempotencyKey })]
  const results = []
  for (const uid of target.uids)
    results.push(await call(rpc.forgetAgent, { uid, idempotencyKey: `${idempotencyKey}/${uid}` }))
  return results
}

interface Props {
  target: AgentTarget
  /** Names the agents, such as `12 agents`. */
  subject: string
  onForgotten: () => void
  /** The labels of the actions that get a button. The others go into a menu. Unset: all get one. */
  prominent?: string[]
}

/** What an operator can do to one agent or many. */
export function AgentActions({ prominent, ...props }: Props) {
  const all = actions(props)
  const inMenu = all.filter(({ label }) => prominent && !prominent.includes(label))
  return (
    <>
      {all.map((action) => !inMenu.includes(action) && <Action key={action.label} {...action} />)}
      {inMenu.length > 0 && <ActionMenu actions={inMenu} />}
    </>
  )
}

function RestartFields() {
  const plans = useApi(rpc.listPlans, {}, { poll: POLL.never }).data?.plans ?? []
  return (
    <>
      <Select label="Plan" name="plan" options={[...new Set(['default', ...plans.map(({ name }) => name)])]} />
      <Checkbox label="Restart all at once, without waves or gates" name="now" />
    </>
  )
}

const actions = ({ target, subject, onForgotten }: Props): ActionProps[] => [
  {
    label: 'Label',
    title: `Label ${subject}`,
    description: 'A label overrides an attribute with the same key. An unassigned agent may join a family immediately.',
    permission: Permission.MANAGE_AGENTS,
    run: async ({ value, idempotencyKey }) =>
      report(
        'Labelled',
        await call(rpc.labelAgents, {
          ...target,
          set: parseLabels(value('set')),
          remove: splitList(value('remove')),
          idempotencyKey,
        }),
      ),
    children: (
      <>
        <TextArea label="Set labels" name="set" hint="One key=value per line." autoFocus />
        <TextField label="Remove labels" name="remove" hint="Keys, separated by commas." />
      </>
    ),
  },
  {
    label: 'Restart',
    title: `Restart ${subject}`,
    description:
      "Each family's agents restart in the waves of a rollout. A single agent restarts at once, and so do unhealthy ones.",
    permission: Permission.MANAGE_AGENTS,
    run: async ({ value, idempotencyKey }) =>
      report(
        'Requested a restart of',
        await call(rpc.restartAgents, { ...target, plan: value('plan'), now: value('now') !== '', idempotencyKey }),
      ),
    children: (
      <>
        {('selector' in target || target.uids.length > 1) && <RestartFields />}
        <Backlogs of={target} />
      </>
    ),
  },
  {
    label: 'Retry',
    title: `Retry ${subject}`,
    description: 'Allows a config that was refused or not acknowledged to be offered again.',
    permission: Permission.MANAGE_AGENTS,
    run: async ({ idempotencyKey }) => report('Retried', await call(rpc.retryAgents, { ...target, idempotencyKey })),
    children: <Backlogs of={target} />,
  },
  {
    label: 'Resolve owner',
    title: `Resolve the owner of ${subject}`,
    description: 'Applies to agents whose owner and matching selectors disagree.',
    permission: Permission.MANAGE_AGENTS,
    run: async ({ value, idempotencyKey }) =>
      report(
        'Resolved the owner of',
        await call(rpc.resolveOwner, {
          ...target,
          keep: value('owner') === 'keep',
          reason: value('reason'),
          idempotencyKey,
        }),
      ),
    children: (
      <>
        <Select
          label="Decision"
          name="owner"
          options={[
            ['keep', 'Keep the current owner'],
            ['accept', 'Move to the claiming family'],
          ]}
        />
        <TextField label="Reason" name="reason" />
        <Backlogs of={target} />
      </>
    ),
  },
  {
    label: 'Stop or start',
    title: `Stop or start ${subject}`,
    description:
      'Stopping sends an empty config, so the collector stops processing telemetry until you start it again.',
    permission: Permission.STOP_COLLECTORS,
    async run({ value, idempotencyKey }) {
      const start = value('order') === 'start'
      return report(
        start ? 'Started' : 'Stopped',
        await call(rpc.stopCollectors, { ...target, start, reason: value('reason'), idempotencyKey }),
      )
    },
    children: (
      <>
        <Select
          label="Action"
          name="order"
          options={[
            ['stop', 'Stop the collectors'],
            ['start', 'Start stopped collectors'],
          ]}
        />
        <TextField label="Reason" name="reason" required />
        <Backlogs of={target} />
      </>
    ),
  },
  {
    label: 'Forget',
    variant: 'danger',
    title: `Forget ${subject}`,
    description: 'Removes the inventory record. An agent that is still running enrols again.',
    permission: Permission.MANAGE_AGENTS,
    async run({ idempotencyKey }) {
      const results = await forget(target, idempotencyKey)
      if (results.some(({ changed }) => changed > 0n)) onForgotten()
      return report('Forgot', ...results)
    },
  },
]
