import { ConnectGuide } from '../components/ConnectGuide'
import { Page } from '../ui/Page'

export default function ConnectPage() {
  return (
    <Page title="Connect a collector">
      <ConnectGuide />
    </Page>
  )
}
