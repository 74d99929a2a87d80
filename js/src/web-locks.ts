/** The Web Locks of this page, worker or process, if it has any. The `navigator` of happy-dom has null in their place. */
export function webLocks(): LockManager | undefined {
  return (globalThis as { navigator?: { locks?: LockManager | null } }).navigator?.locks ?? undefined
}
