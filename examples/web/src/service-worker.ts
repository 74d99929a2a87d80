// Keeps the app's own files, so that it opens without a network. The package keeps the notes.

declare const self: ServiceWorkerGlobalScope
/** The build fills this in. Each name has a hash of the file's content. */
declare const ASSETS: string[]

const CACHE = 'shared-notes'
const PAGE = '/'
const PAGE_TIMEOUT_MS = 3000

async function install(): Promise<void> {
  const cache = await caches.open(CACHE)
  await cache.addAll([PAGE, ...ASSETS])
  await self.skipWaiting()
}

async function dropOldAssets(): Promise<void> {
  const cache = await caches.open(CACHE)
  for (const request of await cache.keys()) {
    if (![PAGE, ...ASSETS].includes(new URL(request.url).pathname)) await cache.delete(request)
  }
}

function cached(path: string): Promise<Response | undefined> {
  return caches.match(path, { cacheName: CACHE, ignoreVary: true })
}

/** The page comes from the network if that answers in time, so that users get a new version at once. */
async function loadPage(request: Request): Promise<Response> {
  const response = await fetch(request, { signal: AbortSignal.timeout(PAGE_TIMEOUT_MS) }).catch(() =>
    Response.error(),
  )
  return response.type === 'error' || response.status >= 500 ? ((await cached(PAGE)) ?? response) : response
}

self.addEventListener('install', (event) => {
  event.waitUntil(install())
})

self.addEventListener('activate', (event) => {
  event.waitUntil(dropOldAssets())
})

self.addEventListener('fetch', (event) => {
  const { request } = event
  const { pathname } = new URL(request.url)
  if (request.mode === 'navigate') event.respondWith(loadPage(request))
  else if (ASSETS.includes(pathname))
    event.respondWith(cached(pathname).then((response) => response ?? fetch(request)))
})

export {}
