import { useQuery } from '@tanstack/react-query'
import { useContext, useState } from 'react'
import { useNavigate } from 'react-router'
import { CallerContext, denial } from '../api/caller'
import { rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { Permission } from '../gen/muster/v1/types_pb'
import { COMMANDS, matching, rolloutEntries, type PaletteEntry } from '../model/palette'
import { paths } from '../paths'
import { Combobox } from '../ui/Combobox'
import { useDebounced } from '../ui/hooks'
import { Modal } from '../ui/Modal'
import { navigation } from './navigation'

const RESULTS_MAX = 12
const ONCE = { poll: POLL.never }
const SECTIONS_MAX = 4
const PROMPT = 'Page, family, rollout, agent, command or manual'

/** The open and the latest rollouts, and any other whose whole ID is typed. */
function useRollouts(text: string) {
  const open = useApi(rpc.listRollouts, { openOnly: true, pageSize: 50 })
  const latest = useApi(rpc.listRollouts, { pageSize: 10 }, ONCE)
  const named = useApi(rpc.getRollout, { id: text }, { ...ONCE, enabled: /^ro-[\w-]{6,}$/.test(text) })
  const all = [...(open.data?.rollouts ?? []), ...(latest.data?.rollouts ?? []), ...(named.data ? [named.data] : [])]
  return [...new Map(all.map((rollout) => [rollout.id, rollout])).values()]
}

/** Sections of the manual. It is loaded and indexed only once something is typed. */
function useManual(text: string): PaletteEntry[] {
  const search = useQuery({
    queryKey: ['manual search'],
    queryFn: async () => (await import('../model/manualSearch')).loadManualSearch(),
    enabled: text.length > 2,
    staleTime: 'static',
    gcTime: Infinity,
  }).data

  const sections = text.length > 2 ? (search?.(text) ?? []) : []
  return sections.slice(0, SECTIONS_MAX).map(({ id, page, heading }) => ({
    label: heading === page ? page : `${page}: ${heading}`,
    to: id,
    note: 'Manual',
  }))
}

/** Jumps to a page or an object by name, to a section of the manual, or to the dialog of a command. */
export function GoTo({ onClose }: { onClose: () => void }) {
  const navigate = useNavigate()
  const caller = useContext(CallerContext)
  const [input, setInput] = useState('')
  const text = input.trim().toLowerCase()
  const settled = useDebounced(text, 250)
  const families = useApi(rpc.listFamilies, { pageSize: 1000 }, ONCE).data?.families ?? []
  const overlays = useApi(rpc.listOverlays, {}, ONCE).data?.overlays ?? []
  const secrets = useApi(rpc.listSecrets, {}, ONCE).data?.secrets ?? []
  const tenants = useApi(rpc.listTenants, {}, ONCE).data?.tenants ?? []
  const rollouts = useRollouts(settled)
  const manual = useManual(text)
  const agents = useApi(rpc.listAgents, { text: settled, pageSize: 6 }, { ...ONCE, enabled: settled.length > 1 })

  const named: PaletteEntry[] = [
    ...navigation(caller).flatMap(({ label: alias, pages }) =>
      pages.map(({ label, to }) => ({ label, alias, to, note: 'Page' })),
    ),
    ...families.map(({ name }) => ({ label: name, to: paths.family(name), note: 'Family' })),
    ...overlays.map(({ name }) => ({ label: name, to: paths.overlay(name), note: 'Overlay' })),
    ...secrets.map(({ name }) => ({ label: name, to: paths.secret(name), note: 'Secret' })),
    ...tenants.map(({ name }) => ({ label: name, to: paths.tenant(name), note: 'Tenant' })),
    ...rollouts.flatMap(rolloutEntries),
    ...COMMANDS,
    ...families.map(({ name }) => ({
      label: `Edit ${name}`,
      to: paths.editFamily(name),
      note: 'Command',
      permission: Permission.EDIT,
    })),
  ]
  const allowed = named.filter(({ permission, wholeFleet }) => !denial(caller, permission, wholeFleet))
  const found = (settled === text ? (agents.data?.agents ?? []) : []).map(({ name, uid }) => ({
    label: name,
    to: paths.agent(uid),
    note: 'Agent',
  }))
  const search = { label: `Search agents for "${input.trim()}"`, to: paths.agents({ text: input.trim() }), note: '' }
  const entries: PaletteEntry[] = [
    ...[...matching(allowed, text), ...found].slice(0, RESULTS_MAX - manual.length),
    ...(text ? [search] : []),
    ...manual,
  ]
  const suggestions = entries.map(({ label, note, to, command }) => ({
    label,
    note,
    id: `${to} ${command ?? ''}`,
    choose() {
      onClose()
      void navigate(to, { state: command })
    },
  }))

  return (
    <Modal title="Go to" dismissable onClose={onClose}>
      <Combobox
        inline
        autoFocus
        aria-label={PROMPT}
        placeholder={PROMPT}
        value={input}
        onChange={setInput}
        onEnter={() => suggestions[0]?.choose()}
        suggestions={suggestions}
      />
    </Modal>
  )
}
