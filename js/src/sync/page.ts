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
  // jsdom refuses a signal of Node as an option of `addEventListener`.
  const listen = (
    target: Partial<EventTarget> | undefined,
    type: string,
    listener: (event: Event) => void,
  ) => {
    target?.addEventListener?.(type, listener)
    signal.addEventListener('abort', () => target?.removeEventListener?.(type, listener))
  }
  const on = (target: Partial<EventTarget> | undefined, type: string, handler: () => keyof PageEvents) => {
    const listener = () => {
      events[handler()]()
    }
    listen(target, type, listener)
  }
  on(scope, 'online', () => 'onWake')
  on(scope, 'offline', () => 'onOffline')
  const confirmLeaving = (event: Event) => {
    if (!events.mayLeave()) event.preventDefault()
  }
  listen(scope, 'beforeunload', confirmLeaving)
  on(scope, 'pagehide', () => 'onSuspend')
  on(scope, 'pageshow', () => 'onResume')
  on(scope.document, 'freeze', () => 'onSuspend')
  on(scope.document, 'resume', () => 'onResume')
  on(scope.document, 'visibilitychange', () => (scope.document?.hidden ? 'onHide' : 'onWake'))
}
