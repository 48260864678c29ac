// Tests the web UI in Chromium as a user who is confined to two databases.
import assert from 'node:assert/strict'
import test from 'node:test'
import { startNode } from '../../../src/index.ts'
import { browserFor, lookUp, openPage, openView, signIn } from '../../support/browser.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { assertAccessible, DESKTOP, shows } from './checks.ts'

const PASSWORD = 'the-password-of-the-admin'

test("the key browser and the console open in the user's home database, and offer only its databases", {
  timeout: 120_000,
}, async (context) => {
  const browser = await browserFor(context)
  if (browser === undefined) return
  await using node = await startNode({ requirepass: PASSWORD, slowlogLogSlowerThan: 0 })
  const admin = await RespSocket.connect(node.port)
  context.after(() => admin.destroy())
  for (const request of [
    `AUTH ${PASSWORD}`,
    'ACL SETUSER shop on >secret db=3,4 ~* +@all -@admin',
    'SET vault gold',
    'SELECT 3',
    'SET cart apples',
    'SELECT 4',
    'SET cart pears',
  ])
    await admin.call(...request.split(' '))
  const page = await openPage(browser, node.httpUrl, { viewport: DESKTOP })
  await signIn(page, 'shop:secret')

  assert.equal((await lookUp(page, 'cart')).value, 'apples')
  assert.deepEqual(await page.locator('#database option').allTextContents(), ['3', '4'])
  await page.selectOption('#database', '4')
  await shows(page, '#value', 'pears')
  await assertAccessible(page)

  await openView(page, 'Console')
  for (const [line, reply] of [
    ['SELECT 0', /NOPERM/],
    ['GET cart', /apples/],
  ] as const) {
    await page.getByLabel('Command in database 3').fill(line)
    await page.keyboard.press('Enter')
    await shows(page, '#replies', reply)
  }
  for (const view of ['Top', 'Slow log']) {
    await openView(page, view)
    await shows(page, '#view-error', 'NOPERM')
  }
  assert.doesNotMatch(await page.content(), /vault/)
  assert.deepEqual(await page.pageErrors(), [])
})
