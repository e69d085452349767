import { useParams } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { Loaded } from '../../ui/Loaded'
import { RevisionEditor } from './RevisionEditor'

export default function EditFamilyPage() {
  const { name = '' } = useParams()
  const query = useApi(rpc.getManifest, { object: { case: 'family', value: name } }, { uncached: true })
  return <Loaded query={query}>{(manifest) => <RevisionEditor name={name} manifest={manifest} />}</Loaded>
}
