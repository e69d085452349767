import {
  BookOpen,
  Boxes,
  Layers,
  LayoutDashboard,
  Plug,
  Rocket,
  ScrollText,
  Settings,
  ShieldCheck,
  Waypoints,
  type LucideIcon,
} from 'lucide-react'
import { denial } from '../api/caller'
import type { Caller } from '../gen/muster/v1/admin_pb'
import { Permission } from '../gen/muster/v1/types_pb'

interface Tab {
  label: string
  to: string
  /** A role that is limited to a team cannot read it. */
  wholeFleet?: boolean
  permission?: Permission
}

const MENU: { label: string; Icon: LucideIcon; pages: Tab[] }[] = [
  { label: 'Overview', Icon: LayoutDashboard, pages: [{ label: 'Overview', to: '/' }] },
  {
    label: 'Agents',
    Icon: Boxes,
    pages: [
      { label: 'Agents', to: '/agents' },
      { label: 'Usage', to: '/usage' },
      { label: 'Versions', to: '/versions' },
      { label: 'Coverage', to: '/coverage', wholeFleet: true },
      { label: 'History', to: '/history', wholeFleet: true },
    ],
  },
  { label: 'Flows', Icon: Waypoints, pages: [{ label: 'Flows', to: '/flows' }] },
  {
    label: 'Protection',
    Icon: ShieldCheck,
    pages: [
      { label: 'Leaks', to: '/leaks' },
      { label: 'Compliance', to: '/compliance' },
    ],
  },
  {
    label: 'Rollouts',
    Icon: Rocket,
    pages: [
      { label: 'Rollouts', to: '/rollouts' },
      { label: 'Plans', to: '/plans' },
      { label: 'Freezes', to: '/freezes' },
      { label: 'Pins', to: '/pins' },
    ],
  },
  {
    label: 'Configs',
    Icon: Layers,
    pages: [
      { label: 'Families', to: '/families' },
      { label: 'Overlays', to: '/overlays' },
      { label: 'Secrets', to: '/secrets' },
      { label: 'Tenants', to: '/tenants' },
    ],
  },
  { label: 'Audit', Icon: ScrollText, pages: [{ label: 'Audit', to: '/audit', wholeFleet: true }] },
  { label: 'Connect', Icon: Plug, pages: [{ label: 'Connect', to: '/connect' }] },
  {
    label: 'Settings',
    Icon: Settings,
    pages: [
      { label: 'Notifications', to: '/notifications', wholeFleet: true },
      { label: 'Tokens', to: '/tokens', wholeFleet: true, permission: Permission.MANAGE_TOKENS },
      { label: 'Cluster', to: '/cluster', wholeFleet: true },
    ],
  },
  { label: 'Manual', Icon: BookOpen, pages: [{ label: 'Manual', to: '/manual' }] },
]

/** The menu, with the pages that the caller can read. An entry opens its first page, and the others are tabs. */
export function navigation(caller: Caller | undefined) {
  return MENU.flatMap((entry) => {
    const pages = entry.pages.filter(({ wholeFleet, permission }) => !denial(caller, permission, wholeFleet))
    return pages[0] ? [{ ...entry, pages, to: pages[0].to }] : []
  })
}

/** The label of the menu entry that an address belongs to. */
export function entryOf(pathname: string): string | undefined {
  const first = `/${pathname.split('/')[1] ?? ''}`
  const page = first === '/previews' ? '/rollouts' : first
  return MENU.find(({ pages }) => pages.some(({ to }) => to === page))?.label
}
