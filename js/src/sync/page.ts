export interface PageEvents {
  /** The page is hidden, and may be ended without further notice. */
  onHide(): void
  /** The user is about to leave the page, and is asked to confirm that unless this returns true. */
  mayLeave(): boolean
  /** The page is closed, frozen, or put into the back/forward cache. */
  onSuspend(): void
  onResume(): void
  /** The network has come back, or the user has. */
  onWake(): void
  onOffline(): void
}

/** Whether the browser knows that it has no network. */
export function isWithoutNetwork(): boolean {
  return (globalThis as { navigator?: Partial<Navigator> }).navigator?.onLine === false
}

/** Listens to the life cycle of the page, until the signal aborts. A worker has only the network's events, and Node has none. */
export function watchPage(events: PageEvents, signal: AbortSignal): void {
  const scope = globalThis as Partial<EventTarget> & { document?: Document }
  const on = (target: Partial<EventTarget> | undefined, type: string, handler: () => keyof PageEvents) => {
    const listener = () => {
      events[handler()]()
    }
    target?.addEventListener?.(type, listener, { signal })
  }
  on(scope, 'online', () => 'onWake')
  on(scope, 'offline', () => 'onOffline')
  const confirmLeaving = (event: Event) => {
    if (!events.mayLeave()) event.preventDefault()
  }
  scope.addEventListener?.('beforeunload', confirmLeaving, { signal })
  on(scope, 'pagehide', () => 'onSuspend')
  on(scope, 'pageshow', () => 'onResume')
  on(scope.document, 'freeze', () => 'onSuspend')
  on(scope.document, 'resume', () => 'onResume')
  on(scope.document, 'visibilitychange', () => (scope.document?.hidden ? 'onHide' : 'onWake'))
}
