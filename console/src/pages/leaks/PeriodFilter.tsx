import { utcInput } from '../../model/format'
import { CUSTOM, endMs, PERIODS, startMs } from '../../model/leaks'
import { Select, TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'

/** Keeps `period`, `first` and `last` in the URL. */
export function PeriodFilter() {
  const url = useUrlState()
  const time = (key: string, label: string, ms: bigint) => (
    <TextField
      label={label}
      type="datetime-local"
      step={1}
      defaultValue={ms > 0n ? utcInput(Number(ms)) : ''}
      onChange={(event) => url.set({ [key]: event.target.value })}
    />
  )
  return (
    <>
      <Select
        label="Period"
        options={[...PERIODS.map(({ key, label }): [string, string] => [key, label]), [CUSTOM, 'between dates']]}
        value={url.get('period')}
        onChange={(event) => url.set({ period: event.target.value })}
      />
      {url.get('period') === CUSTOM && (
        <>
          {time('first', 'From (UTC)', startMs(url.get('first')))}
          {time('last', 'Until (UTC)', endMs(url.get('last')))}
        </>
      )}
    </>
  )
}
