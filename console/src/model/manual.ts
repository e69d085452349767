/** For the first segment of each route, the page of the manual that explains it. */
export const GUIDES = new Map(
  Object.entries({
    '': 'guides/console',
    agents: 'guides/agents',
    flows: 'guides/flows',
    usage: 'guides/telemetry',
    versions: 'guides/collector-upgrades',
    coverage: 'guides/coverage',
    connect: 'guides/adoption',
    families: 'guides/families',
    overlays: 'guides/overlays',
    leaks: 'guides/sensitive-data',
    compliance: 'guides/policies',
    previews: 'guides/rollouts',
    rollouts: 'guides/rollouts',
    plans: 'guides/gates',
    freezes: 'guides/approvals',
    pins: 'guides/ownership',
    history: 'guides/proof',
    audit: 'guides/proof',
    notifications: 'guides/notifications',
    tokens: 'operate/security',
    cluster: 'operate/cluster',
  }),
)

export const guideOf = (pathname: string) => `/manual/${GUIDES.get(pathname.split('/')[1] ?? '') ?? ''}`
