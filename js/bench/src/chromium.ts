import { execFileSync } from 'node:child_process'

import { chromium, type BrowserContext } from 'playwright-core'

/** Starts the browser that CHROMIUM names, or the one on the path, with its profile in a folder. */
export function launchChromium(profile: string): Promise<BrowserContext> {
  const executablePath =
    process.env.CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
  return chromium.launchPersistentContext(profile, {
    executablePath,
    args: ['--disable-background-networking'],
  })
}
