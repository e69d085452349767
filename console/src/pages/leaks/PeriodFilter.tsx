import { CUSTOM, PERIODS } from '../../model/leaks'
import { Select, TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'

/** Keeps `period`, `first` and `last` in the URL. */
export function PeriodFilter() {
  const url = useUrlState()
  const day = (key: string, label: string) => (
    <TextField
      label={label}
      type="date"
      defaultValue={url.get(key)}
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
          {day('first', 'First day (UTC)')}
          {day('last', 'Last day')}
        </>
      )}
    </>
  )
}
