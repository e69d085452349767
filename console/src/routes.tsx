import type { ComponentType } from 'react'
import { createBrowserRouter } from 'react-router'
import type { Kind } from './model/objects'
import { App } from './shell/App'
import { NotFound, PageUnavailable, RouteError } from './shell/RouteError'
import { Skeleton } from './ui/Loaded'

function unavailable(cause: unknown): never {
  throw new PageUnavailable("A page's code could not be downloaded.", { cause })
}

const page = (path: string, load: () => Promise<{ default: ComponentType }>) => ({
  path,
  lazy: async () => ({ Component: (await load().catch(unavailable)).default }),
})

const editor = (path: string, kind: Kind) => ({
  path,
  async lazy() {
    const { EditorPage } = await import('./pages/editor/EditorPage').catch(unavailable)
    return { element: <EditorPage key={path} kind={kind} /> }
  },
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
          page('/flows', () => import('./pages/flows/FlowsPage')),
          page('/usage', () => import('./pages/usage/UsagePage')),
          page('/coverage', () => import('./pages/coverage/CoveragePage')),
          page('/versions', () => import('./pages/VersionsPage')),
          page('/history', () => import('./pages/history/HistoryPage')),
          page('/families', () => import('./pages/families/FamiliesPage')),
          page('/families/_import', () => import('./pages/editor/ImportPage')),
          page('/families/_new', () => import('./pages/editor/NewFamilyPage')),
          page('/families/:name', () => import('./pages/families/FamilyPage')),
          editor('/families/:name/edit', 'family'),
          page('/overlays', () => import('./pages/overlays/OverlaysPage')),
          editor('/overlays/_new', 'overlay'),
          page('/overlays/:name', () => import('./pages/overlays/OverlayPage')),
          editor('/overlays/:name/edit', 'overlay'),
          page('/secrets', () => import('./pages/secrets/SecretsPage')),
          page('/secrets/:name', () => import('./pages/secrets/SecretPage')),
          page('/tenants', () => import('./pages/tenants/TenantsPage')),
          page('/tenants/:name', () => import('./pages/tenants/TenantPage')),
          page('/compliance', () => import('./pages/compliance/CompliancePage')),
          editor('/compliance/policies/_new', 'policy'),
          editor('/compliance/policies/:name/edit', 'policy'),
          page('/leaks', () => import('./pages/leaks/LeaksPage')),
          page('/previews/:id', () => import('./pages/preview/PreviewPage')),
          page('/rollouts', () => import('./pages/rollouts/RolloutsPage')),
          page('/rollouts/:id', () => import('./pages/rollouts/RolloutPage')),
          page('/plans', () => import('./pages/PlansPage')),
          editor('/plans/_new', 'plan'),
          editor('/plans/:name/edit', 'plan'),
          page('/freezes', () => import('./pages/FreezesPage')),
          page('/pins', () => import('./pages/PinsPage')),
          page('/audit', () => import('./pages/audit/AuditPage')),
          page('/notifications', () => import('./pages/notifications/NotificationsPage')),
          page('/tokens', () => import('./pages/TokensPage')),
          page('/cluster', () => import('./pages/ClusterPage')),
          page('/connect', () => import('./pages/ConnectPage')),
          page('/manual/*', () => import('./pages/ManualPage')),
          { path: '*', Component: NotFound },
        ],
      },
    ],
  },
])
