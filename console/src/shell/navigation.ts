import {
  Bell,
  Blend,
  Boxes,
  CircleArrowUp,
  Droplets,
  Gauge,
  History,
  KeyRound,
  Layers,
  LayoutDashboard,
  ListOrdered,
  Network,
  Pin,
  Plug,
  Radar,
  Rocket,
  ScrollText,
  ShieldCheck,
  Snowflake,
  Waypoints,
  type LucideIcon,
} from 'lucide-react'
import { denial } from '../api/caller'
import type { Caller } from '../gen/muster/v1/admin_pb'
import { Permission } from '../gen/muster/v1/types_pb'

interface Entry {
  label: string
  to: string
  Icon: LucideIcon
  /** A role that is limited to a team cannot read it. */
  wholeFleet?: boolean
  permission?: Permission
}

const SECTIONS: Record<string, Entry[]> = {
  Fleet: [
    { label: 'Overview', to: '/', Icon: LayoutDashboard },
    { label: 'Agents', to: '/agents', Icon: Boxes },
    { label: 'Flows', to: '/flows', Icon: Waypoints },
    { label: 'Usage', to: '/usage', Icon: Gauge },
    { label: 'Versions', to: '/versions', Icon: CircleArrowUp },
    { label: 'Coverage', to: '/coverage', Icon: Radar, wholeFleet: true },
    { label: 'Connect', to: '/connect', Icon: Plug },
  ],
  Configs: [
    { label: 'Families', to: '/families', Icon: Layers },
    { label: 'Overlays', to: '/overlays', Icon: Blend },
    { label: 'Leaks', to: '/leaks', Icon: Droplets },
    { label: 'Compliance', to: '/compliance', Icon: ShieldCheck },
  ],
  Changes: [
    { label: 'Rollouts', to: '/rollouts', Icon: Rocket },
    { label: 'Plans', to: '/plans', Icon: ListOrdered },
    { label: 'Freezes', to: '/freezes', Icon: Snowflake },
    { label: 'Pins', to: '/pins', Icon: Pin },
    { label: 'History', to: '/history', Icon: History, wholeFleet: true },
    { label: 'Audit', to: '/audit', Icon: ScrollText, wholeFleet: true },
  ],
  Admin: [
    { label: 'Notifications', to: '/notifications', Icon: Bell, wholeFleet: true },
    { label: 'Tokens', to: '/tokens', Icon: KeyRound, wholeFleet: true, permission: Permission.MANAGE_TOKENS },
    { label: 'Cluster', to: '/cluster', Icon: Network, wholeFleet: true },
  ],
}

/** The pages that the caller can read, by task. */
export function navigation(caller: Caller | undefined) {
  const canRead = ({ wholeFleet, permission }: Entry) => !denial(caller, permission, wholeFleet)
  return Object.entries(SECTIONS)
    .map(([section, pages]) => ({ section, pages: pages.filter(canRead) }))
    .filter(({ pages }) => pages.length > 0)
}
