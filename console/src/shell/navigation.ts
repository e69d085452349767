import {
  Boxes,
  KeyRound,
  Layers,
  LayoutDashboard,
  ListOrdered,
  Network,
  Pin,
  Plug,
  Rocket,
  ScrollText,
  Snowflake,
} from 'lucide-react'

export const NAVIGATION = [
  {
    section: 'Fleet',
    pages: [
      { label: 'Overview', to: '/', Icon: LayoutDashboard },
      { label: 'Agents', to: '/agents', Icon: Boxes },
      { label: 'Families', to: '/families', Icon: Layers },
      { label: 'Rollouts', to: '/rollouts', Icon: Rocket },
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
      { label: 'Tokens', to: '/tokens', Icon: KeyRound },
      { label: 'Cluster', to: '/cluster', Icon: Network },
      { label: 'Connect', to: '/connect', Icon: Plug },
    ],
  },
]
