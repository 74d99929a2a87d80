// WebKitGTK on a virtual display, which Selenium drives with WebDriver. Playwright works only with its own builds of WebKit,
// so the classes here and in webkit-page.mjs have the part of its interface that the tests use.
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Builder } from 'selenium-webdriver'
import { findFreePort } from 'selenium-webdriver/net/portprober.js'
import { DriverService } from 'selenium-webdriver/remote/index.js'
import { DEADLINE_MS } from '../index.mjs'
import { closedProxyPort, findProgram, newEnvironment } from './host.mjs'
import { Page } from './webkit-page.mjs'

// On a busy machine, about one start in six of MiniBrowser crashes before it has loaded any page, and the driver then
// waits forever. A start that works takes about a second.
const START_MS = DEADLINE_MS / 4
const STARTS = 8

const SETTINGS = {
  NO_AT_BRIDGE: '1',
  WEBKIT_DISABLE_COMPOSITING_MODE: '1',
  // When a call returns, the in-place WebAssembly interpreter of WebKitGTK 2.50 reads its position from a part of the stack
  // that it has already released. A signal at that moment overwrites it, and the page crashes.
  JSC_useWasmIPInt: 'false',
  // WebKit would fall back on its former interpreter, which its users no longer run. Without both, it compiles the module.
  JSC_useWasmLLInt: 'false',
}

export async function launch() {
  const driverPath = findProgram('WEBKIT_DRIVER', 'WebKitWebDriver')
  const xvfbPath = findProgram('XVFB', 'Xvfb')
  const env = newEnvironment()
  const profiles = []

  async function newContext() {
    const profile = await Profile.start(driverPath, xvfbPath, env)
    profiles.push(profile)
    return profile
  }

  async function close() {
    for (const profile of profiles) await profile.close()
  }

  return { newContext, close }
}

/** The driver may never answer once its browser has gone. Its own limits are shorter, and give better errors. */
function withDeadline(command, ms = 2 * DEADLINE_MS) {
  const deadline = sleep(ms, undefined, { ref: false }).then(() => {
    throw new Error('WebKitWebDriver does not answer')
  })
  return Promise.race([command, deadline])
}

/** Resolves with the name of a new display, and a function that ends it. */
async function startDisplay(xvfbPath) {
  const xvfb = spawn(xvfbPath, ['-displayfd', '1', '-nolisten', 'tcp', '-screen', '0', '1280x1024x24'], { stdio: ['ignore', 'pipe', 'ignore'] })
  const stop = () => {
    process.off('exit', stop)
    xvfb.kill()
  }
  process.on('exit', stop)
  await once(xvfb, 'spawn')
  const [number] = await once(xvfb.stdout, 'data', { signal: AbortSignal.timeout(DEADLINE_MS) })
  return { name: `:${String(number).trim()}`, stop }
}

/** A driver runs one browser with one profile. Each has its own display, so that its window keeps the focus. */
class Profile extends EventEmitter {
  #display
  #service
  #driver
  /** The first window stays blank, because the session ends with its last window. */
  #blankWindow
  #currentWindow
  #pages = []
  #latestCommand = Promise.resolve()
  #closing

  static async start(driverPath, xvfbPath, env) {
    for (let attempt = 1; ; attempt++) {
      const profile = new Profile()
      try {
        await withDeadline(profile.#start(driverPath, xvfbPath, env), START_MS)
        return profile
      } catch (error) {
        await profile.#kill()
        if (attempt === STARTS) throw error
        console.warn(`WebKit is started again: ${error.message}`)
      }
    }
  }

  async #start(driverPath, xvfbPath, env) {
    this.#display = await startDisplay(xvfbPath)
    const port = await findFreePort('127.0.0.1')
    this.#service = new DriverService(driverPath, {
      hostname: '127.0.0.1',
      port,
      args: ['--host=127.0.0.1', `--port=${port}`],
      env: { ...env, ...SETTINGS, DISPLAY: this.#display.name },
    })
    const url = await this.#service.start(DEADLINE_MS)
    const proxy = `127.0.0.1:${await closedProxyPort()}`
    const capabilities = {
      browserName: 'MiniBrowser',
      proxy: { proxyType: 'manual', httpProxy: proxy, sslProxy: proxy, noProxy: ['127.0.0.1', 'localhost'] },
      timeouts: { script: DEADLINE_MS, pageLoad: DEADLINE_MS },
    }
    this.#driver = await new Builder().disableEnvironmentOverrides().usingServer(url).withCapabilities(capabilities).build()
    this.#blankWindow = await this.#driver.getWindowHandle()
  }

  /** Waiting always ends after `DEADLINE_MS` here. */
  setDefaultTimeout() {}

  pages() {
    return this.#pages.filter(page => !page.isClosed())
  }

  async newPage() {
    const handle = await this.#inWindow(this.#blankWindow, async driver => {
      // A tab in the background would be hidden, which it is not in the other engines.
      await driver.switchTo().newWindow('window')
      this.#currentWindow = await driver.getWindowHandle()
      return this.#currentWindow
    })
    const run = commands => this.#inWindow(handle, commands)
    const report = stack => this.emit('weberror', { error: () => ({ stack }) })
    const page = new Page(run, report)
    this.#pages.push(page)
    return page
  }

  close() {
    this.#closing ??= this.#stop()
    return this.#closing
  }

  async #stop() {
    try {
      await withDeadline(this.#driver.quit())
    } finally {
      await this.#kill()
    }
  }

  /** A browser ends with its display. */
  async #kill() {
    await this.#service?.kill()
    this.#display?.stop()
  }

  /** WebDriver has one current window, so the pages take turns. */
  #inWindow(handle, commands) {
    const result = this.#latestCommand.then(async () => {
      if (this.#currentWindow !== handle) await withDeadline(this.#driver.switchTo().window(handle))
      this.#currentWindow = handle
      return withDeadline(commands(this.#driver))
    })
    this.#latestCommand = result.catch(() => {})
    return result
  }
}
