import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { FlowNodeKind } from '../../gen/muster/v1/usage_pb'
import { gapCount } from '../../model/coverage'
import { totalRate } from '../../model/flows'
import { count, percent } from '../../model/format'
import { rate } from '../../model/usage'
import { paths } from '../../paths'
import { Stat } from '../../ui/Stat'

/** A dash, because zero would claim that something was checked. */
const unchecked = (note: string) => ({ value: '–', note })
const withoutData = (error: unknown) => unchecked(error ? 'could not load' : 'loading')

export function OutlierStat() {
  const { data, error } = useApi(rpc.listOutliers, { pageSize: 1 }, { poll: POLL.slow })
  const reading = !data
    ? withoutData(error)
    : data.compared > 0n
      ? { value: data.total, note: `of ${count(data.compared)} compared` }
      : unchecked(data.notCompared > 0n ? 'too little data' : 'no telemetry')
  return <Stat label="Outliers" tone="warn" to={paths.usage({ view: 'outliers' })} {...reading} />
}

export function CoverageStat() {
  const { data, error } = useApi(rpc.getCoverage, { pageSize: 1 }, { poll: POLL.slow })
  const reading = !data
    ? withoutData(error)
    : data.total?.expected
      ? { value: gapCount(data.total), note: `${count(data.total.missing)} of them missing` }
      : unchecked('nothing declared')
  return <Stat label="Coverage gaps" tone="warn" to="/coverage" {...reading} />
}

export function ComplianceStat() {
  const { data, error } = useApi(rpc.getCompliance, { pageSize: 1 }, { poll: POLL.slow })
  const reading = !data
    ? withoutData(error)
    : data.rules.length > 0 && data.agents > 0n
      ? { value: percent(data.compliant, data.agents), note: `of ${count(data.agents)} judged` }
      : unchecked('nothing to check')
  const tone = data?.violating ? 'bad' : data?.unknown || data?.unreadable.length ? 'warn' : 'ok'
  return <Stat label="Compliant" tone={tone} to={paths.compliance()} {...reading} />
}

/** The totals of one column of the map, or why there are none. */
function useFlowTotal(kind: FlowNodeKind) {
  const { data, error } = useApi(rpc.getFlows, { limit: 1 }, { poll: POLL.slow })
  const traffic = data?.nodes.find((node) => node.kind === kind)?.traffic
  return { traffic, missing: !data ? withoutData(error) : !traffic?.measured && unchecked('no telemetry') }
}

export function ExportedStat() {
  const { traffic, missing } = useFlowTotal(FlowNodeKind.DESTINATION)
  const bound = traffic && traffic.measured < traffic.agents ? '≥' : ''
  return (
    <Stat label="Exported" to="/flows" value={bound + rate(totalRate(traffic))} note="see where it goes" {...missing} />
  )
}

export function LosingStat() {
  const { traffic, missing } = useFlowTotal(FlowNodeKind.ROLE)
  const reading = {
    value: traffic?.losing ?? 0n,
    note: `of ${count(traffic?.measured ?? 0n)} measured`,
    ...(!traffic?.losing && missing),
  }
  return <Stat label="Losing data" tone="bad" to={paths.agents({ state: 'losing data' })} {...reading} />
}
