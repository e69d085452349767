/** For the first segment of each route, the page of the manual that explains it. */
export const GUIDES = new Map(
  Object.entries({
    '': 'reference/console',
    agents: 'guides/agents',
    flows: 'guides/flows',
    usage: 'guides/flows',
    versions: 'guides/collector-upgrades',
    coverage: 'guides/agents',
    connect: 'guides/adoption',
    families: 'guides/families',
    overlays: 'guides/overlays',
    secrets: 'guides/secrets',
    tenants: 'guides/tenants',
    leaks: 'guides/sensitive-data',
    compliance: 'guides/overlays',
    previews: 'guides/rollouts',
    rollouts: 'guides/rollouts',
    plans: 'guides/rollouts',
    freezes: 'guides/approvals',
    pins: 'guides/approvals',
    history: 'guides/agents',
    audit: 'operate/security',
    notifications: 'reference/notifications',
    tokens: 'operate/security',
    cluster: 'operate/cluster',
  }),
)

export const guideOf = (pathname: string) => `/manual/${GUIDES.get(pathname.split('/')[1] ?? '') ?? ''}`
