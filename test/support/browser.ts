/*
 * Launches a real Chromium for tests, and provides user actions for a node's web UI. The executable is looked up in
 * PATH; nothing is downloaded.
 */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import type { NodeLocation } from './mesh-processes.ts'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome']
const DEADLINE_MS = 60_000

/**
 * Launches a browser that closes with the test and resolves `*.test` to localhost. If Chromium is not installed, skips
 * the test and returns undefined.
 */
export async function browserFor(
  context: TestContext,
  location?: NodeLocation,
): Promise<Browser | undefined> {
  const directories = (process.env.PATH ?? '').split(delimiter)
  const executablePath = NAMES.flatMap((name) => directories.map((directory) => join(directory, name))).find(
    existsSync,
  )
  if (executablePath === undefined) return void context.skip('SKIPPED: chromium is not installed')
  const args = [
    '--no-proxy-server',
    '--disable-gpu',
    '--disable-lcd-text',
    '--host-resolver-rules=MAP *.test 127.0.0.1',
  ]
  const browser = await chromium.launch({
    executablePath: location ? launcherIn(location, executablePath, context) : executablePath,
    args,
  })
  context.after(() => browser.close())
  return browser
}

/** A script that starts the browser in a network namespace. Playwright talks to the browser through a pipe. */
function launcherIn(location: NodeLocation, executable: string, context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-browser-'))
  const script = join(directory, 'chromium')
  context.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(script, `#!/bin/sh\nexec ${location.launch(executable, []).flat().join(' ')} "$@"\n`, {
    mode: 0o755,
  })
  return script
}

/** Opens a tab with isolated storage. */
export async function openPage(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<Page> {
  const page = await browser.newPage(options)
  page.setDefaultTimeout(DEADLINE_MS)
  await page.goto(url)
  return page
}

export async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel('Token', { exact: true }).fill(token)
  await page.keyboard.press('Enter')
}

export async function openView(page: Page, name: string): Promise<void> {
  await page.getByRole('link', { name, exact: true }).click()
}

/** Returns the page's text about the key, and its value. Tables come back as one line per row, with ` | ` between cells. */
export async function lookUp(page: Page, key: string): Promise<{ text: string; value: string | undefined }> {
  await openView(page, 'Keys')
  await page.evaluate(`document.getElementById('found').replaceChildren()`)
  await page.getByLabel('Key or pattern').fill(key)
  await page.keyboard.press('Enter')
  return shownKey(page)
}

export async function shownKey(page: Page): Promise<{ text: string; value: string | undefined }> {
  const text = await page.locator('#found:has(h3):not(:has(.waiting))').innerText()
  const [plainValue] = await page.locator('pre#value').allTextContents()
  const rows = await page.evaluate<string[]>(`[...document.querySelectorAll('#value tbody tr')]
    .map(({ cells }) => [...cells].slice(0, -1).map((cell) => cell.textContent).join(' | '))`)
  const value = plainValue ?? (rows.length > 0 ? rows.join('\n') : undefined)
  return { text, value }
}
