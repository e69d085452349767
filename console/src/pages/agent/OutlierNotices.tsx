import { Link } from 'react-router'
import { UsageMetric, type UsageOutlier } from '../../gen/muster/v1/usage_pb'
import { CPU, MEMORY, rate } from '../../model/usage'
import { paths } from '../../paths'
import { Notice } from '../../ui/Notice'

export function OutlierNotices({ outliers }: { outliers: UsageOutlier[] }) {
  return outliers.map(({ metric, explanation, value, expected, throughput, peerGroup }) => {
    const { format } = metric === UsageMetric.CPU ? CPU : MEMORY
    return (
      <Notice key={metric} tone="warn" title={`Outlier: ${explanation}`}>
        It uses {format(value)} at {rate(throughput)}, where its peers in {peerGroup} use {format(expected)}. See{' '}
        <Link to={paths.usage({ view: 'outliers' })}>all outliers</Link>.
      </Notice>
    )
  })
}
