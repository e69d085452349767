import { expect, test } from 'vitest'
import { foldKeys, isCounting } from './generated'

test('folds only the named blocks', () => {
  const rest = '  batch:\n    timeout: 1s\n\nuses:\n  - transform/mask'
  expect(foldKeys(`processors:\n  transform/mask:\n    a:\n\n    - b\n${rest}\n`, ['transform/mask'])).toBe(
    `processors:\n  transform/mask: # 3 lines folded\n${rest}`,
  )
})

test('a change to masking or to a pipeline is never folded', () => {
  expect(isCounting('processors.transform/muster.count.1a.log_statements')).toBe(true)
  for (const path of [
    'processors.transform/mask',
    'service.pipelines.logs/muster.count.1a',
    'exporters.otlp/muster.count.1a',
  ])
    expect(isCounting(path)).toBe(false)
})
