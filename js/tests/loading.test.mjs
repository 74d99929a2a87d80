// The packed tarball, in each kind of project that users load it from. No tool gets a plugin or a setting for it.
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join, normalize } from 'node:path'
import { after, before, test } from 'node:test'
import * as esbuild from 'esbuild'
import * as vite from 'vite'
import { PACKAGE_DIR, Project } from './loading/project.mjs'
import { forbidSynchronousCompilation } from './loading/use.mjs'
import { launch, newProfile } from './support/browser.mjs'
import { Daemon, defer, until } from './support/index.mjs'
import { sampleOf } from './support/manual.mjs'

const manifest = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8'))
const SUBPATHS = Object.keys(manifest.exports).filter(path => !/\.(json|wasm)$/.test(path)).map(path => manifest.name + path.slice(1))
const UNBUNDLED = `./node_modules/${manifest.name}/dist/index.js`
const FIRST_EXAMPLE = sampleOf('apps/javascript/first-app.md', 'ts')

const project = new Project()
let browser, packedFiles

/** Vite changes the object that it is given, so each run gets a new one. */
function viteConfig(more) {
  const address = { host: '127.0.0.1', port: 0 }
  return { root: project.root, logLevel: 'error', server: address, preview: address, ...more }
}

const html = (script, type = 'module') => `<!doctype html><meta charset="utf-8"><body><script type="${type}" src="${script}"></script>`
const importing = (from, code) => `import * as crdt from '${from}'\nimport * as use from './use.mjs'\n${code}`
const askingWorker = file => `import { ask } from './use.mjs'
  globalThis.result = ask(new Worker(new URL('./${file}', import.meta.url), { type: 'module' }))`

before(async () => {
  ;[browser, packedFiles] = await Promise.all([launch(), project.install()])
})

after(async () => {
  await browser?.close()
  project.remove()
})

const startDaemon = t => Daemon.start(t, '--origin', 'http://127.0.0.1:*')

async function newPage(t) {
  const profile = await newProfile(t, browser)
  await profile.addInitScript(forbidSynchronousCompilation)
  return profile.newPage()
}

function urlOf(t, server) {
  defer(t, () => server.close())
  return server.resolvedUrls.local[0]
}

/** Visits a page that runs `writeAndReopen`. */
async function checkPage(page, daemon, base, name) {
  await page.goto(`${base}${name}.html?${new URLSearchParams({ name, server: daemon.url })}`)
  assert.deepEqual(await page.evaluate(() => globalThis.result), { title: `${name} 🎉` })
  assert.deepEqual(await daemon.get(name), { title: `${name} 🎉` })
}

function typeCheck(file, compilerOptions) {
  const strict = { strict: true, noEmit: true, skipLibCheck: false, skipDefaultLibCheck: true, types: [], target: 'es2022' }
  project.write({ 'tsconfig.json': JSON.stringify({ compilerOptions: { ...strict, ...compilerOptions }, files: [file] }) })
  return project.node(join(PACKAGE_DIR, 'node_modules/typescript/bin/tsc'))
}

test('the tarball has each export, the licences and the README, and nothing without a source', () => {
  const exported = Object.values(manifest.exports).flatMap(target => typeof target === 'string' ? target : Object.values(target))
  for (const file of exported) assert.ok(packedFiles.includes(normalize(file)), `${file} is missing; run npm run build`)
  assert.deepEqual(packedFiles.filter(file => !file.startsWith('dist/')).sort(), ['LICENSE-APACHE', 'LICENSE-MIT', 'README.md', 'package.json'])
  const hasSource = file => [file, file.replace(/\.(js|d\.ts)$/, '.ts')].some(name => existsSync(join(PACKAGE_DIR, name.replace('dist', 'src'))))
  assert.deepEqual(packedFiles.filter(file => !hasSource(file)), [])
})

for (const mode of ['development', 'production']) {
  test(`Vite in ${mode} runs the first example of the docs, a worker, and the module as a file`, async t => {
    process.env.NODE_ENV = mode // Vite would keep that of its first run in this process.
    const daemon = await startDaemon(t)
    assert.ok(FIRST_EXAMPLE.includes('ws://127.0.0.1:7420'))
    project.write({
      'index.html': html('/src/main.ts'),
      'src/main.ts': FIRST_EXAMPLE.replaceAll('ws://127.0.0.1:7420', daemon.url),
      'slim.html': html('/slim.js'),
      'slim.js': `${sampleOf('apps/javascript/loading.md', 'js').replace('ws://127.0.0.1:7420', daemon.url)}\ndocument.body.append(doc.get('todo')[0].title)`,
      'vite-worker.html': html('/vite-page.js'),
      'vite-page.js': askingWorker('vite-worker.js'),
      'vite-worker.js': importing(manifest.name, 'use.answer(crdt)'),
    })
    const input = ['index.html', 'slim.html', 'vite-worker.html'].map(name => project.path(name))
    if (mode === 'production') await vite.build(viteConfig({ build: { rolldownOptions: { input } } }))
    const base = urlOf(t, mode === 'production' ? await vite.preview(viteConfig()) : await (await vite.createServer(viteConfig())).listen())

    const page = await newPage(t)
    await page.goto(base)
    await page.locator('input').fill('milk')
    await page.getByRole('button', { name: 'Add' }).click()
    await page.getByRole('button', { name: 'milk' }).waitFor()
    await page.getByText('synced · 0 unsynced').waitFor()
    await until('the daemon has the card', async () => (await daemon.read('board'))?.todo?.[0]?.title === 'milk')
    await checkPage(page, daemon, base, 'vite-worker')

    const [response] = await Promise.all([page.waitForResponse(/\.wasm$/), page.goto(`${base}slim.html`)])
    assert.equal(response.headers()['content-type'], 'application/wasm')
    await page.getByText('milk').waitFor()
  })
}

test('the first example of the docs has the right types, without those of Node or of any editor', async () => {
  project.write({ 'src/main.ts': FIRST_EXAMPLE })
  await typeCheck('src/main.ts', { module: 'esnext', moduleResolution: 'bundler', lib: ['es2022', 'dom', 'dom.iterable'] })
})

test('a bundle from esbuild, a module script without a bundler, and a worker without one', async t => {
  const daemon = await startDaemon(t)
  project.write({
    'esbuild.html': html('bundle.js', 'text/javascript'),
    'esbuild.js': importing(manifest.name, 'globalThis.result = use.useInBrowser(crdt)'),
    'script.html': html('script.js'),
    'script.js': importing(UNBUNDLED, 'globalThis.result = use.useInBrowser(crdt)'),
    'worker.html': html('page.js'),
    'page.js': askingWorker('worker.js'),
    'worker.js': importing(UNBUNDLED, 'use.answer(crdt)'),
  })
  const { warnings } = await esbuild.build({ absWorkingDir: project.root, entryPoints: ['esbuild.js'], bundle: true, outfile: 'bundle.js' })
  assert.deepEqual(warnings, [])
  // The preview server sends files as they are.
  const base = urlOf(t, await vite.preview(viteConfig({ build: { outDir: '.' } })))
  const page = await newPage(t)
  for (const name of ['esbuild', 'script', 'worker']) await checkPage(page, daemon, base, name)
})

test('Node imports and requires it, and exits after the last document is closed', async t => {
  const daemon = await startDaemon(t)
  const options = JSON.stringify({ name: 'node', server: daemon.url })
  project.write({
    'node.js': importing(manifest.name, `console.log(JSON.stringify(await use.writeAndReopen(crdt, ${options})))`),
    'node.cjs': `console.log(JSON.stringify(require('${manifest.name}').Doc.from({ count: 1 })))`,
  })
  assert.deepEqual(JSON.parse(await project.node('node.js')), { title: 'node 🎉' })
  assert.deepEqual(await daemon.get('node'), { title: 'node 🎉' })
  assert.deepEqual(JSON.parse(await project.node('node.cjs')), { count: 1 })
})

test('the slim entry point says why it has no module, and tries a download again', async t => {
  project.write({ 'empty.html': '<!doctype html>' })
  const base = urlOf(t, await vite.preview(viteConfig({ build: { outDir: '.' } })))
  const page = await newPage(t)
  await page.goto(`${base}empty.html`)
  const file = UNBUNDLED.replace('index.js', 'generated/crdt.wasm')
  const call = (name, argument) => page.evaluate(async ([entry, name, argument]) => {
    const slim = await import(entry)
    await slim[name](argument)
    return slim.Doc.from({ count: 1 }).toJSON()
  }, [new URL(UNBUNDLED.replace('index', 'slim'), base).href, name, argument])

  await assert.rejects(call('open', { name: 'slim' }), /call `initFrom\(url\)` first/)
  await assert.rejects(call('initFrom', { default: file }), /source must be a URL/)
  await assert.rejects(call('initFrom', 'empty.html'), /crdt.wasm from empty.html/)
  await page.route('**/*.wasm', route => route.abort(), { times: 1 })
  await assert.rejects(call('initFrom', file), /cannot load/)
  assert.deepEqual(await call('open', { name: 'slim' }), { count: 1 })
})

// The tests above have run without the optional peer dependencies.
test('with the editors and React installed', async t => {
  project.link([...Object.keys(manifest.peerDependencies), 'react-dom'])
  const everything = SUBPATHS.map((path, index) => `export * as subpath${index} from '${path}'`).join('\n')
  project.write({ 'everything.js': everything })

  await t.test('no subpath has top-level await or needs a module of Node in a browser', async () => {
    const options = { bundle: true, write: false, format: 'esm', platform: 'browser', supported: { 'top-level-await': false } }
    const { warnings } = await esbuild.build({ ...options, absWorkingDir: project.root, entryPoints: ['everything.js'] })
    assert.deepEqual(warnings, [])
  })

  await t.test('only three subpaths put the module into a bundle', async () => {
    const embedding = []
    for (const path of SUBPATHS) {
      const stdin = { contents: `export * from '${path}'`, resolveDir: project.root }
      const { metafile } = await esbuild.build({ stdin, bundle: true, write: false, format: 'esm', metafile: true })
      const [{ inputs }] = Object.values(metafile.outputs)
      if (Object.keys(inputs).some(input => input.endsWith('generated/module.js'))) embedding.push(path.slice(manifest.name.length))
    }
    assert.deepEqual(embedding, ['', '/react', '/vault'])
  })

  await t.test("a server imports every subpath, and the browser's entry too, without compiling anything", async () => {
    project.write({
      'import.js': `const used = []
        globalThis.WebAssembly = new Proxy(WebAssembly, { get: (target, name) => (used.push(name), target[name]) })
        const [browser, subpaths] = [await import('${UNBUNDLED}'), await import('./everything.js')]
        console.log(JSON.stringify({ used, loaded: [browser, ...Object.values(subpaths)].filter(exports => Object.keys(exports).length > 0).length }))`,
    })
    assert.deepEqual(JSON.parse(await project.node('import.js')), { used: [], loaded: SUBPATHS.length + 1 })
  })

  await t.test('a server renders the hooks, from the package and from a bundle', async () => {
    await vite.build(viteConfig({ ssr: { noExternal: [manifest.name] }, build: { ssr: 'server.mjs', outDir: 'ssr' } }))
    for (const file of ['server.mjs', 'ssr/server.js']) {
      assert.deepEqual(JSON.parse(await project.node(file)), ['loading,offline,0', { count: 1 }])
    }
  })
})
