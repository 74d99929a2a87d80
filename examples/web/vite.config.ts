import { defineConfig, type Plugin } from 'vite'

/** Builds the service worker, and gives it the names of the app's files. */
const serviceWorker: Plugin = {
  name: 'service-worker',
  apply: 'build',
  buildStart() {
    this.emitFile({
      type: 'chunk',
      id: `${import.meta.dirname}/src/service-worker.ts`,
      fileName: 'service-worker.js',
    })
  },
  generateBundle(_, bundle) {
    const assets = Object.keys(bundle).filter((name) => name.startsWith('assets/'))
    const worker = bundle['service-worker.js']
    if (worker?.type === 'chunk')
      worker.code = `const ASSETS = ${JSON.stringify(assets.map((name) => `/${name}`))};\n${worker.code}`
  },
}

export default defineConfig({
  plugins: [serviceWorker],
  // The WebAssembly module is part of the bundle.
  build: { chunkSizeWarningLimit: 4000 },
  // The package is linked from this repository, where it would find second copies of these. An installed package needs no such list.
  resolve: {
    dedupe: ['react', '@tiptap/core', 'prosemirror-model', 'prosemirror-state', 'prosemirror-view'],
  },
})
