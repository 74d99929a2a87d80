import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'

import { App } from './App'
import './style.css'

createRoot(document.getElementById('app') as HTMLElement).render(
  <StrictMode>
    <App />
  </StrictMode>,
)

// Browsers have service workers only on HTTPS and localhost.
if (import.meta.env.PROD && 'serviceWorker' in navigator)
  void navigator.serviceWorker.register('/service-worker.js')
