// runner: mostly-waits

// Tests the web UI's data views in Chromium, through a non-primary node. UPDATE_DOCS=1 regenerates the screenshots.

import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { startMesh } from '../../../src/index.ts'
import { browserFor, lookUp, openPage, openView, shownKey, signIn } from '../../support/browser.ts'
import { show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { assertAccessible, DESKTOP, PHONE, screenshot, shows } from './checks.ts'

const PASSWORD = 'the-password-of-the-admin'
const READ_TOKEN = 'a-token-that-only-reads'
const BINARY = Buffer.from('bin:\x00\xff\r', 'latin1')
const LONG = `long:${'n'.repeat(100_000)}`
const VIEWS = ['Overview', 'Keys', 'Top', 'Slow log', 'Console']

const press = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click()

async function search(page: Page, pattern: string, result: string | RegExp): Promise<void> {
  await openView(page, 'Keys')
  await page.getByLabel('Key or pattern').fill(pattern)
  await page.keyboard.press('Enter')
  await shows(page, '#scanned[aria-busy=false]', result)
}

async function submit(page: Page, button: string, ...values: string[]): Promise<void> {
  await press(page, button)
  for (const [at, value] of values.entries()) await page.fill(`#edit-${at}`, value)
  await page.click('#edit-confirm')
}

/** Waits until the key is shown again. */
async function change(page: Page, button: string, ...values: string[]): Promise<void> {
  await shownKey(page)
  const title = await page.waitForSelector('#key-name')
  await submit(page, button, ...values)
  await title.waitForElementState('hidden')
}

async function enter(page: Page, line: string): Promise<string> {
  await page.fill('#line', line)
  await page.keyboard.press('Enter')
  return page.locator('#replies > :last-child > div:not(.waiting)').innerText()
}

test('web UI data views', { timeout: 600_000 }, async (context) => {
  const browser = await browserFor(context)
  if (browser === undefined) return
  await using mesh = await startMesh({ requirepass: PASSWORD, httpReadToken: READ_TOKEN })
  const clients = await Promise.all(mesh.nodes.map(({ port }) => RespSocket.connect(port)))
  context.after(() => clients.map((one) => one.destroy()))
  for (const one of clients) await one.call('AUTH', PASSWORD)
  const roles = await Promise.all(clients.map(async (one) => show(await one.call('ROLE'))))
  const { httpUrl } = mesh.nodes[roles.findIndex((role) => !role.includes('master'))] ?? mesh.nodes[2]!
  const client = clients[0]!
  const call = async (...args: (string | Buffer)[]): Promise<string> => show(await client.call(...args))
  for (let i = 0; i < 500; i++) client.command('SET', `session:${i}`, 'x'.repeat(200), 'EX', '3600')
  for (let i = 0; i < 6; i++) client.command('HSET', `user:${i}`, 'name', 'Ada Lovelace', 'plan', 'pro')
  for (let i = 1; i <= 30; i++) client.command('XADD', 'orders', `${i}-1`, 'item', `${i}`)
  await client.take(536)
  await call('XGROUP', 'CREATE', 'orders', 'billing', '0')
  await call('XREADGROUP', 'GROUP', 'billing', 'ada', 'COUNT', '4', 'STREAMS', 'orders', '>')
  await call('SADD', 'visitors:today', ...Array.from({ length: 20_000 }, (_, i) => `visitor-${i}`))
  const page = await openPage(browser, httpUrl, { viewport: DESKTOP })
  const { keyboard } = page
  await signIn(page, PASSWORD)

  await context.test('the Keys view filters by pattern and type, with grouping and pagination', async () => {
    await search(page, 'session:*', /keys in \d+ % of the database/)
    while (await page.isVisible('#scan-more')) {
      await press(page, 'More')
      await page.waitForSelector('#scanned[aria-busy=false]')
    }
    assert.equal(await page.locator('#key-list li').count(), 500)
    await page.selectOption('#type', 'hash')
    await search(page, '*', /^6 keys\.$/)
    assert.deepEqual(await page.locator('summary').allTextContents(), ['user:6'])
    await page.selectOption('#type', '')
    await search(page, '[ouv]*', /^8 keys\.$/)
    await press(page, 'user:1')
    assert.equal((await shownKey(page)).value, 'name | Ada Lovelace\nplan | pro')
    await assertAccessible(page)
    await screenshot(page, 'page-keys')
    assert.match((await lookUp(page, 'orders')).text, /30-1.*billing\s+1\s+4\s+26/s)
    await press(page, 'Next')
    assert.match((await shownKey(page)).value!, /^5-1 \| item: 5\n.*1-1 \| item: 1$/s)
  })

  await context.test('a key of each type can be changed, given an expiry and deleted', async () => {
    const changes: [write: string, steps: [string, ...string[]][], read: string, expected: RegExp][] = [
      ['SET k old', [['Edit value', 'new']], 'GET k', /new/],
      ['JSON.SET k $ 1', [['Edit value', '[2]']], 'JSON.GET k', /\[2]/],
      ['RPUSH k a b a', [['Remove 2'], ['Edit 1', 'c'], ['Add', 'd']], 'LRANGE k 0 -1', /^\W*a\W+c\W+d\W*$/],
      ['HSET k a 1 b 2', [['Remove a'], ['Edit b', '3'], ['Add', 'c', '4']], 'HMGET k a b c', /nil\W+3\W+4/],
      ['SADD k a b', [['Add', 'c'], ['Remove a']], 'SORT k ALPHA', /^\W*b\W+c\W*$/],
      [
        'ZADD k 1 a 2 b',
        [['Remove a'], ['Edit b', '5'], ['Add', 'c', '3']],
        'ZRANGE k 0 -1',
        /^\W*c\W+b\W*$/,
      ],
      ['XADD k 1-1 a 1', [['Add', 'b', '2'], ['Remove 1-1']], 'XRANGE k - +', /^\W*\d{13}-0\W+b\W+2\W*$/],
    ]
    for (const [write, steps, read, expected] of changes) {
      await call(...write.split(' '))
      await lookUp(page, 'k')
      await change(page, 'Set expiry', '1000')
      for (const step of steps) await change(page, ...step)
      assert.match(await call(...read.split(' ')), expected, write)
      assert.match(await call('TTL', 'k'), /^:(?:1000|[4-9]\d\d)$/, write)
      await change(page, 'Delete key')
      assert.equal(await call('EXISTS', 'k'), ':0')
    }
  })

  await context.test('an edit does not overwrite a concurrent write', async () => {
    await call('SET', 'k', 'old')
    await lookUp(page, 'k')
    await press(page, 'Edit value')
    await page.fill('#edit-0', 'mine')
    await call('SET', 'k', 'theirs')
    await page.click('#edit-confirm')
    await shows(page, '#edit-error', 'the key was modified concurrently')
    await assertAccessible(page)
    await keyboard.press('Escape')
    assert.match(await call('GETDEL', 'k'), /theirs/)
  })

  await context.test('binary and very long keys are found, edited and deleted', async () => {
    await call('SET', BINARY, BINARY)
    await call('SET', LONG, 'v')
    await search(page, 'bin:*', /^1 key\.$/)
    await press(page, 'bin:\\x00\\xff\\x0d')
    assert.match((await shownKey(page)).text, /All owners agree/)
    await change(page, 'Edit value', '\\xfe\\x0d')
    assert.equal(await call('DELEX', BINARY, 'IFEQ', Buffer.from([254, 13])), ':1')
    await search(page, 'long:*', /^1 key\.$/)
    await page.click('#key-list button')
    assert.match((await shownKey(page)).text, /the name has 100,005 bytes/)
    await assertAccessible(page)
    await change(page, 'Delete key')
    assert.equal(await call('EXISTS', LONG), ':0')
    await shows(page, '#scanned', '0 keys.')
  })

  await context.test('Top and the slow log lead to the key that makes the mesh slow', async ({ signal }) => {
    await call('CONFIG', 'SET', 'slowlog-log-slower-than', '500')
    const load = async (): Promise<void> => {
      while (!signal.aborted)
        await Promise.all([
          clients[1]!.call('SORT', 'visitors:today', 'ALPHA', 'LIMIT', '0', '1'),
          sleep(200),
        ])
    }
    void load()
    await openView(page, 'Top')
    await shows(page, '#hot tbody tr:first-child', /visitors:todaySORT.*ms per second/)
    await shows(page, '#largest tbody tr:first-child', 'visitors:todayset')
    await shows(page, '#prefixes', 'session:*500')
    await shows(page, '#streams', 'orders30billing1426')
    await assertAccessible(page)
    await screenshot(page, 'page-top', true)
    await page.click('#hot button')
    await shows(page, '#found', '20,000 members')
    await openView(page, 'Slow log')
    await shows(page, '#slow', 'SORT visitors:today ALPHA')
    await assertAccessible(page)
    await screenshot(page, 'page-slow-log')
  })

  await context.test(
    'the console completes, explains and runs commands, and confirms FLUSHALL first',
    async () => {
      await openView(page, 'Console')
      await shows(page, '#hint', 'Tab completes')
      assert.equal(await enter(page, 'SET "a b" "\\xff"'), 'OK')
      assert.equal(await enter(page, `MGET 'a b' missing`), '1) "\\xff"\n2) (nil)')
      assert.match(await enter(page, 'INCR user:1'), /^\(error\) WRONGTYPE/)
      assert.match(await enter(page, 'GET "a'), /quote is not closed/)
      assert.equal(await enter(page, 'SELECT 3'), 'OK')
      assert.equal(await enter(page, 'DBSIZE'), '(integer) 0')
      await keyboard.press('ArrowUp')
      assert.equal(await page.inputValue('#line'), 'DBSIZE')
      await page.fill('#line', 'hgeta')
      await keyboard.press('Tab')
      assert.equal(await page.inputValue('#line'), 'HGETALL ')
      await shows(page, '#hint', 'HGETALL key')
      await assertAccessible(page)
      await screenshot(page, 'page-console')
      await page.fill('#line', 'flushall')
      await keyboard.press('Enter')
      await press(page, 'Cancel')
      assert.equal(await call('EXISTS', 'orders'), ':1')
    },
  )

  await context.test('each view fits a phone screen in dark mode', async () => {
    await page.setViewportSize(PHONE)
    await page.emulateMedia({ colorScheme: 'dark' })
    for (const view of VIEWS) {
      await openView(page, view)
      await assertAccessible(page)
    }
    assert.deepEqual(await page.pageErrors(), [])
  })

  await context.test('a user sees and changes only what the ACL allows', async () => {
    await call('ACL', 'SETUSER', 'ada', 'on', '>secret', '~user:*', '+@read', '-@dangerous')
    const tab = await openPage(browser, httpUrl, { viewport: DESKTOP })
    await signIn(tab, 'ada:secret')
    await shows(tab, '#summary', 'The state of the mesh is hidden')
    const refused = await lookUp(tab, 'orders')
    assert.deepEqual([/NOPERM/.test(refused.text), refused.value], [true, undefined])
    assert.match((await lookUp(tab, 'user:1')).value!, /Lovelace/)
    await submit(tab, 'Delete key')
    await shows(tab, '#edit-error', 'NOPERM')
    await screenshot(tab, 'page-refused')
    await tab.keyboard.press('Escape')
    for (const view of ['Top', 'Slow log']) {
      await openView(tab, view)
      await shows(tab, '#view-error', /permission/)
      assert.doesNotMatch(await tab.innerText('main'), /visitors/)
    }
    await assertAccessible(tab)
    assert.equal(await call('EXISTS', 'user:1'), ':1')
  })

  await context.test('the read token shows a value, but lists no keys and changes nothing', async () => {
    const tab = await openPage(browser, httpUrl)
    await signIn(tab, READ_TOKEN)
    assert.match((await lookUp(tab, 'user:1')).value!, /Lovelace/)
    assert.equal(await tab.locator('#key-list li').count(), 0)
    await openView(tab, 'Console')
    assert.match(await enter(tab, 'DEL user:1'), /^\(error\)/)
    await openView(tab, 'Top')
    await shows(tab, '#view-error', '--http-token')
    assert.equal(await call('EXISTS', 'user:1'), ':1')
  })
})
