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
} from 'lucide-react'

export const NAVIGATION = [
  {
    section: 'Fleet',
    pages: [
      { label: 'Overview', to: '/', Icon: LayoutDashboard },
      { label: 'Agents', to: '/agents', Icon: Boxes },
      { label: 'Families', to: '/families', Icon: Layers },
      { label: 'Overlays', to: '/overlays', Icon: Blend },
      { label: 'Rollouts', to: '/rollouts', Icon: Rocket },
    ],
  },
  {
    section: 'Insight',
    pages: [
      { label: 'Usage', to: '/usage', Icon: Gauge },
      { label: 'Coverage', to: '/coverage', Icon: Radar },
      { label: 'Compliance', to: '/compliance', Icon: ShieldCheck },
      { label: 'Leaks', to: '/leaks', Icon: Droplets },
      { label: 'Versions', to: '/versions', Icon: CircleArrowUp },
      { label: 'History', to: '/history', Icon: History },
    ],
  },
  {
    section: 'Change control',
    pages: [
      { label: 'Plans', to: '/plans', Icon: ListOrdered },
      { label: 'Freezes', to: '/freezes', Icon: Snowflake },
      { label: 'Pins', to: '/pins', Icon: Pin },
      { label: 'Audit', to: '/audit', Icon: ScrollText },
    ],
  },
  {
    section: 'System',
    pages: [
      { label: 'Notifications', to: '/notifications', Icon: Bell },
      { label: 'Tokens', to: '/tokens', Icon: KeyRound },
      { label: 'Cluster', to: '/cluster', Icon: Network },
      { label: 'Connect', to: '/connect', Icon: Plug },
    ],
  },
]
