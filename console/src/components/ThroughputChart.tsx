import { Flag } from 'lucide-react'
import { Button, Dialog, DialogTrigger, Popover } from 'react-aria-components'
import { Link } from 'react-router'
import { rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import type { RolloutMarker, ThroughputHistory } from '../gen/muster/v1/usage_pb'
import { percent, plural, printable, revision, timestamp } from '../model/format'
import { rolloutStatus } from '../model/status'
import { cluster, runsOf, type ThroughputStep } from '../model/throughput'
import { rate } from '../model/usage'
import { paths } from '../paths'
import { Badge } from '../ui/Badge'
import { Loaded } from '../ui/Loaded'
import { Empty } from '../ui/Notice'
import { Card } from '../ui/Page'
import { Tabs, useTab } from '../ui/Tabs'
import { StepChart, type Series } from './StepChart'

const PERIODS = { hour: 'Hour', day: 'Day' }
const PERIOD_MS = { hour: 3_600_000n, day: 86_400_000n }
/** The server takes a sample this often. */
const POLL_MS = 10_000
/** A step is shaded if it has this much less of the fleet than the best one. */
const PARTIAL_SHARE = 0.05
const MARKER_WIDTH = 40
const CHARACTER_WIDTH = 7

const SENT: Series<ThroughputStep> = { label: 'Sent', value: ({ sent }) => sent, format: rate, tone: 'info' }
const FAILED: Series<ThroughputStep> = { label: 'Failed', value: ({ failed }) => failed, format: rate, tone: 'bad' }
const RECEIVED: Series<ThroughputStep> = {
  label: 'Received',
  value: ({ received }) => received,
  format: rate,
  tone: 'ok',
  dashed: true,
}

/** Records per second over time, with a marker for each rollout. Without props, it is of all that the caller may read. */
export function ThroughputChart({ family, destination }: { family?: string; destination?: string }) {
  const period = useTab('period', PERIODS)
  const query = useApi(
    rpc.getThroughput,
    { family, destination, periodMs: PERIOD_MS[period] },
    { poll: period === 'hour' ? POLL_MS : POLL.slow },
  )
  const title = destination ? `Throughput to ${printable(destination)}` : 'Throughput'

  if (query.data && query.data.points.length > 0) {
    return <Chart title={title} history={query.data} family={family} withReceived={!destination} />
  }
  return (
    <Card title={title} aside={<PeriodTabs />} flush>
      <Loaded query={query}>{() => <Empty title={`Nothing was measured in the last ${period}`} />}</Loaded>
    </Card>
  )
}

const PeriodTabs = () => <Tabs compact label="Period" param="period" options={PERIODS} />

interface ChartProps {
  title: string
  history: ThroughputHistory
  family?: string
  withReceived: boolean
}

function Chart({ title, history, family, withReceived }: ChartProps) {
  const runs = runsOf(history)
  const steps = runs.flat()
  const marks = history.rollouts.map(({ startedMs }) => Number(startedMs))

  // A server that has just started has a few minutes to show, which the whole period would squeeze to nothing.
  const fromMs = Math.max(Number(history.fromMs), Math.min(steps[0]?.fromMs ?? Infinity, ...marks))
  const toMs = Number(history.toMs)

  const bestShare = Math.max(...steps.map(({ measuredShare }) => measuredShare))
  const isPartial = (step: ThroughputStep) => step.incomplete || step.measuredShare < bestShare - PARTIAL_SHARE

  return (
    <StepChart
      title={title}
      series={withReceived ? [SENT, RECEIVED, FAILED] : [SENT, FAILED]}
      runs={runs}
      period={[fromMs, toMs]}
      isPartial={isPartial}
      hasEnded={!history.current}
      marks={marks}
      above={(x) => <Markers rollouts={history.rollouts} family={family} x={x} right={x(toMs)} />}
      aside={(step) => (
        <>
          {step && step.measuredShare < 1 && <span>from {percent(step.measuredShare, 1)} of the agents</span>}
          {!history.current && <Badge tone="warn" label="not measured now" />}
          <PeriodTabs />
        </>
      )}
    >
      {steps.some(isPartial) && <small>Shaded: some agents were not measured, so the rates are too low.</small>}
    </StepChart>
  )
}

const nameOf = (rollout: RolloutMarker) => `${rollout.family} ${revision(rollout.revision)}`

interface MarkersProps {
  rollouts: RolloutMarker[]
  /** Its name is left out. */
  family?: string
  x: (ms: number) => number
  right: number
}

/** A flag for each rollout, with its name where there is room. Flags that would overlap open a list. */
function Markers({ rollouts, family, x, right }: MarkersProps) {
  const position = ({ startedMs }: RolloutMarker) => Math.min(x(Number(startedMs)), right - MARKER_WIDTH / 2)
  const groups = cluster(rollouts, position, MARKER_WIDTH)
  if (groups.length === 0) return null

  return (
    <ul className="markers" aria-label="Rollouts on the chart">
      {groups.map((group, index) => {
        const [first] = group
        const next = groups[index + 1]?.[0]
        const room = (next ? position(next) : right) - position(first) - MARKER_WIDTH / 2
        const label = first.family === family ? revision(first.revision) : nameOf(first)
        const description = `${nameOf(first)}, started ${timestamp(first.startedMs)}`

        return (
          <li key={first.id} style={{ left: position(first) }}>
            {group.length > 1 ? (
              <MarkerList rollouts={group} />
            ) : (
              <Link
                to={paths.rollout(first.id)}
                aria-label={description}
                title={description}
                data-tone={rolloutStatus(first.state).tone}
              >
                <Flag aria-hidden />
                {label.length * CHARACTER_WIDTH <= room && label}
              </Link>
            )}
          </li>
        )
      })}
    </ul>
  )
}

function MarkerList({ rollouts }: { rollouts: RolloutMarker[] }) {
  const label = plural(rollouts.length, 'rollout')
  return (
    <DialogTrigger>
      <Button aria-label={label} data-tone="muted">
        <Flag aria-hidden />
        {rollouts.length}
      </Button>
      <Popover className="popover marker-list">
        <Dialog aria-label={label}>
          {rollouts.map((rollout) => (
            <p key={rollout.id}>
              <span className="muted">{timestamp(rollout.startedMs)}</span>{' '}
              <Link to={paths.rollout(rollout.id)}>{nameOf(rollout)}</Link> <Badge {...rolloutStatus(rollout.state)} />
            </p>
          ))}
        </Dialog>
      </Popover>
    </DialogTrigger>
  )
}
