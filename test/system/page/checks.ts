/*
 * Browser helpers for the web UI tests: text, focus and accessibility checks, and screenshots for the docs.
 */
import assert from 'node:assert/strict'
import axe from 'axe-core'
import type { Page } from 'playwright-core'
import { ROOT } from '../../support/repository.ts'

export const DESKTOP = { width: 1100, height: 700 }
export const PHONE = { width: 360, height: 940 }

/** Waits until a visible element has the text. */
export async function shows(page: Page, selector: string, text: string | RegExp): Promise<void> {
  try {
    await page.locator(selector).filter({ hasText: text }).first().waitFor()
  } catch {
    assert.fail(`${selector} does not show ${text}:\n${await page.innerText('body')}`)
  }
}

export const rowOf = (name: string): string => `#nodes tr:has(.name:text-is("${name}"))`

export const focused = (page: Page): Promise<string> =>
  page.evaluate('document.activeElement.ariaLabel ?? document.activeElement.id')

export async function tabTo(page: Page, name: string): Promise<void> {
  for (let presses = 0; (await focused(page)) !== name; presses++) {
    assert.ok(presses < 20, `the Tab key does not reach ${name}`)
    await page.keyboard.press('Tab')
  }
}

/** Checks labels, roles and contrast with axe-core, and that nothing overflows the viewport horizontally. */
export async function assertAccessible(page: Page): Promise<void> {
  if (await page.evaluate('!window.axe')) await page.evaluate(axe.source)
  const violations = await page.evaluate<axe.Result[]>(
    'axe.run({ preload: false }).then((all) => all.violations)',
  )
  assert.deepEqual(
    violations.map(({ nodes }) => `${nodes[0]!.html}: ${nodes[0]!.failureSummary}`),
    [],
  )
  assert.equal(await page.evaluate('document.documentElement.scrollWidth'), page.viewportSize()!.width)
}

export async function screenshot(page: Page, name: string, fullPage = false): Promise<void> {
  if (!process.env.UPDATE_DOCS) return
  await page.evaluate('scrollTo(0, 0)')
  await page.screenshot({ path: `${ROOT}docs/images/${name}.png`, fullPage, caret: 'initial' })
}
