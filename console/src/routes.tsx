import type { ComponentType } from 'react'
import { createBrowserRouter } from 'react-router'
import { App } from './shell/App'
import { NotFound, RouteError } from './shell/RouteError'
import { Skeleton } from './ui/Loaded'

const page = (path: string, load: () => Promise<{ default: ComponentType }>) => ({
  path,
  lazy: async () => ({ Component: (await load()).default }),
})

// The server returns index.html only for known prefixes, so a new top-level path must be added there too.
export const router = createBrowserRouter([
  { ...page('/signin', () => import('./shell/SignInCallback')), HydrateFallback: Skeleton, ErrorBoundary: RouteError },
  {
    Component: App,
    HydrateFallback: Skeleton,
    ErrorBoundary: RouteError,
    children: [
      {
        ErrorBoundary: RouteError,
        children: [
          page('/', () => import('./pages/overview/OverviewPage')),
          page('/agents', () => import('./pages/agents/AgentsPage')),
          page('/agents/:uid', () => import('./pages/agent/AgentPage')),
          page('/usage', () => import('./pages/usage/UsagePage')),
          page('/coverage', () => import('./pages/coverage/CoveragePage')),
          page('/history', () => import('./pages/history/HistoryPage')),
          page('/families', () => import('./pages/families/FamiliesPage')),
          page('/families/_new', () => import('./pages/editor/NewFamilyPage')),
          page('/families/:name', () => import('./pages/families/FamilyPage')),
          page('/families/:name/edit', () => import('./pages/editor/EditFamilyPage')),
          page('/overlays', () => import('./pages/overlays/OverlaysPage')),
          page('/overlays/_new', () => import('./pages/editor/OverlayEditorPage')),
          page('/overlays/:name', () => import('./pages/overlays/OverlayPage')),
          page('/overlays/:name/edit', () => import('./pages/editor/OverlayEditorPage')),
          page('/compliance', () => import('./pages/compliance/CompliancePage')),
          page('/compliance/policies/_new', () => import('./pages/editor/PolicyEditorPage')),
          page('/compliance/policies/:name/edit', () => import('./pages/editor/PolicyEditorPage')),
          page('/previews/:id', () => import('./pages/preview/PreviewPage')),
          page('/rollouts', () => import('./pages/rollouts/RolloutsPage')),
          page('/rollouts/:id', () => import('./pages/rollouts/RolloutPage')),
          page('/plans', () => import('./pages/PlansPage')),
          page('/plans/_new', () => import('./pages/editor/PlanEditorPage')),
          page('/plans/:name/edit', () => import('./pages/editor/PlanEditorPage')),
          page('/freezes', () => import('./pages/FreezesPage')),
          page('/pins', () => import('./pages/PinsPage')),
          page('/audit', () => import('./pages/audit/AuditPage')),
          page('/notifications', () => import('./pages/notifications/NotificationsPage')),
          page('/tokens', () => import('./pages/TokensPage')),
          page('/cluster', () => import('./pages/ClusterPage')),
          page('/connect', () => import('./pages/ConnectPage')),
          { path: '*', Component: NotFound },
        ],
      },
    ],
  },
])
