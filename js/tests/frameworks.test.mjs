// The manual's components for Svelte and Vue, compiled by those frameworks and mounted in jsdom.
import './editors/environment.mjs'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doc, openWorkspace, schema as s } from '@sync-daemon/crdt'
import { build } from 'esbuild'
import { compile } from 'svelte/compiler'
import { compileScript, parse } from 'vue/compiler-sfc'
import { newDirectory } from './support/devices.mjs'
import { defer } from './support/index.mjs'
import { sampleOf } from './support/manual.mjs'

// A workspace listens to the page, and jsdom refuses the signals of Node.
globalThis.AbortController = window.AbortController

const List = s.declared(s.object({ items: s.list(s.string()) }))

/** Each turns a component into a module that exports `show(target, props)` and `flush()`. */
const COMPILERS = {
  svelte: source => `${compile(source, { name: 'Sample' }).js.code}
    import { mount, unmount } from 'svelte'
    export { tick as flush } from 'svelte'
    export const show = (target, props) => unmount.bind(undefined, mount(Sample, { target, props }))`,
  vue: source => `${compileScript(parse(source).descriptor, { id: 'sample', inlineTemplate: true, genDefaultAs: 'Sample' }).content}
    import { createApp } from 'vue'
    export { nextTick as flush } from 'vue'
    export function show(target, props) {
      const app = createApp(Sample, props)
      app.mount(target)
      return app.unmount
    }`,
}

async function load(framework) {
  const contents = COMPILERS[framework](sampleOf('apps/javascript/bindings.md', framework))
  const { outputFiles } = await build({ stdin: { contents, resolveDir: import.meta.dirname }, bundle: true, minify: true, format: 'esm', write: false })
  return import(`data:text/javascript,${encodeURIComponent(outputFiles[0].text)}`)
}

for (const framework of Object.keys(COMPILERS)) {
  test(`a component in ${framework} follows a list and a query`, async t => {
    const { show, flush } = await load(framework)
    const doc = new Doc()
    const items = doc.as(List).at('items')
    items.push('tea')
    const workspace = await openWorkspace({ directory: newDirectory(t), prefix: `${framework}/`, index: { version: 1, row: note => ({ title: note.get('title') }) } })
    const target = document.body.appendChild(document.createElement('div'))
    const unmount = show(target, { items, workspace })
    defer(t, () => workspace.close())
    defer(t, () => unmount())
    await flush()
    const [button, count] = target.children
    assert.equal(button.textContent, 'tea')
    assert.equal(count.textContent, '0 notes')

    button.click()
    await flush()
    assert.equal(button.textContent, 'tea, milk')

    const peer = Doc.load(doc.save())
    peer.as(List).at('items').push('rice')
    doc.apply(peer.deltaSince(doc.version))
    await workspace.update(`${framework}/trip`, note => note.put('title', 'Lisbon'))
    await flush()
    assert.equal(button.textContent, 'tea, milk, rice')
    assert.equal(count.textContent, '1 notes')
  })
}
