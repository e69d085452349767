import { QueryClientProvider } from '@tanstack/react-query'
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { RouterProvider } from 'react-router/dom'
import { rpc } from './api/client'
import { apiQuery, queryClient } from './api/query'
import { router } from './routes'
import { applyTheme, storedTheme } from './shell/theme'
import './styles/index.css'

applyTheme(storedTheme())
// Every page waits for the caller, so request it while the page's module downloads. `App` shows a failure.
if (location.pathname !== '/signin') queryClient.query(apiQuery(rpc.getCaller, {})).catch(() => undefined)

const root = document.getElementById('root')
if (!root) throw new Error('index.html has no #root element')

createRoot(root).render(
  <StrictMode>
    <QueryClientProvider client={queryClient}>
      <RouterProvider router={router} />
    </QueryClientProvider>
  </StrictMode>,
)
