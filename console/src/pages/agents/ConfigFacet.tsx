import { useState } from 'react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, isLarge, useApi } from '../../api/query'
import { count } from '../../model/format'
import { hasSearch, replaceSearch, withSearch } from '../../model/search'
import type { AgentFilter } from '../../paths'
import { Button } from '../../ui/Button'
import { Select, TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { useRowsTotal } from './useAgentRows'

const PRESETS: [label: string, search: AgentFilter][] = [
  ['No masking', { lacks: 'mask:*' }],
  ['Emails not masked', { lacks: 'mask:email' }],
  ['Unknown config', { unknown: 'yes' }],
]

/** Searches the agents' effective configs. Each count scans the fleet, so in a large one it starts closed. */
export function ConfigFacet({ filter, deferred, wide }: { filter: AgentFilter; deferred: boolean; wide: boolean }) {
  const total = useRowsTotal(filter)
  const [chosen, setOpen] = useState<boolean>()
  const open = chosen ?? (hasSearch(filter) || (wide && total !== undefined && !isLarge(total)))
  return (
    <details open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Config</summary>
      {open && (
        <>
          {PRESETS.map(([label, search]) => (
            <Preset key={label} label={label} filter={replaceSearch(filter, search)} deferred={deferred} />
          ))}
          <SearchForm key={JSON.stringify(filter)} filter={filter} />
        </>
      )}
    </details>
  )
}

function Preset({ label, filter, deferred }: { label: string; filter: AgentFilter; deferred: boolean }) {
  const url = useUrlState()
  const { data, error } = useApi(
    rpc.groupAgents,
    { ...withSearch(filter), by: 'link' },
    { poll: (response) => fleetPoll(response?.total), enabled: !deferred },
  )
  // A count that misses a partition, or is out of date, must not read as "none left".
  const total = data && !error && `${count(data.total)}${data.unreadable.length > 0 ? '+' : ''}`
  return (
    <Link to={url.href(filter)}>
      <span>{label}</span>
      <span className="muted">{total || '…'}</span>
    </Link>
  )
}

function SearchForm({ filter }: { filter: AgentFilter }) {
  const url = useUrlState()
  const [draft, setDraft] = useState<AgentFilter>({ ...filter, unknown: undefined })
  const bind = (key: keyof AgentFilter) => ({
    value: draft[key] ?? '',
    onChange: (event: { target: { value: string } }) => setDraft({ ...draft, [key]: event.target.value }),
  })
  return (
    <form
      className="stack"
      aria-label="Config search"
      onSubmit={(event) => {
        event.preventDefault()
        url.set(replaceSearch({}, draft))
      }}
    >
      <TextField label="Has" placeholder="exporter:debug" {...bind('has')} />
      <TextField label="Lacks" placeholder="mask:email" {...bind('lacks')} />
      <TextField label="Sends to" placeholder="*.vendor.example" {...bind('sendsTo')} />
      <Select label="Signal" options={[['', 'any'], 'logs', 'metrics', 'traces', 'profiles']} {...bind('pipeline')} />
      <Button type="submit">Find</Button>
    </form>
  )
}
