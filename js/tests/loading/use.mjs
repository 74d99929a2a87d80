// What each way of loading the package must be able to do. The test copies this folder into the project that installs the tarball.

/** Makes synchronous compilation throw, as browsers do for large modules on the main thread. */
export function forbidSynchronousCompilation() {
  for (const name of ['Module', 'Instance']) {
    WebAssembly[name] = new Proxy(WebAssembly[name], {
      construct() {
        throw new Error(`new WebAssembly.${name}() is synchronous`)
      },
    })
  }
}

/** Writes to a document, and returns what a later visit finds in the local store. */
export async function writeAndReopen({ open }, { name, server }) {
  const doc = await open({ name, server })
  doc.text('title').insert(0, `${name} 🎉`)
  await doc.whenSynced()
  await doc.close()
  const reopened = await open({ name })
  const content = reopened.toJSON()
  await reopened.close()
  return content
}

/** The same in a page, whose URL has the options. */
export function useInBrowser(crdt) {
  forbidSynchronousCompilation()
  return writeAndReopen(crdt, Object.fromEntries(new URLSearchParams(location.search)))
}

/** Sends the options of the page to a worker, and returns its answer. */
export function ask(worker) {
  worker.postMessage(Object.fromEntries(new URLSearchParams(location.search)))
  return new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data)
    worker.onerror = event => reject(new Error(`the worker has failed: ${event.message}`))
  })
}

export function answer(crdt) {
  forbidSynchronousCompilation()
  self.onmessage = ({ data }) => writeAndReopen(crdt, data).then(content => self.postMessage(content), reportError)
}
