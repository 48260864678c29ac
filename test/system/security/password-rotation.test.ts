/*
 * Rotates a password on three real nodes while existing connections are active and new ones authenticate.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { SteadyLoad } from '../../support/steady-load.ts'

test('a password is rotated under 5,000 operations per second, and no operation or login fails', async (context) => {
  const mesh = await MeshProcesses.start(3, [])
  context.after(() => mesh.kill())
  const setUser = async (at: number, ...rules: string[]): Promise<void> => {
    const admin = await mesh.at(at).connect()
    assert.equal((await admin.call('ACL', 'SETUSER', 'app', ...rules)).value, 'OK')
    admin.destroy()
  }
  const logIn = (password: string, expected: RegExp): Promise<RespSocket[]> =>
    Promise.all(
      [0, 1, 2].map(async (at) => {
        const client = await mesh.at(at).connect()
        context.after(() => client.destroy())
        assert.match(String((await client.call('AUTH', 'app', password)).value), expected)
        return client
      }),
    )
  await setUser(0, 'on', '>old', '~load:*', '+get', '+set')
  const load = new SteadyLoad(await logIn('old', /^OK/))
  const goOn = async (): Promise<void> => {
    const { doneCount } = load
    await eventually('the load goes on', () => load.doneCount > doneCount + 5000 || load.failures.length > 0)
  }
  try {
    await goOn()
    await setUser(1, '>new')
    await Promise.all([logIn('old', /^OK/), logIn('new', /^OK/), goOn()])
    await setUser(2, '<old')
    await Promise.all([logIn('old', /^WRONGPASS/), logIn('new', /^OK/), goOn()])
  } finally {
    const { doneCount, failures, perSecond } = await load.stop()
    context.diagnostic(`${doneCount} operations, ${perSecond} per second, ${failures.length} failed`)
  }
  assert.deepEqual(load.failures.slice(0, 5), [])
})
