/*
 * Checks that idle, unauthenticated connections to the bus port, such as those from a port scanner or load balancer,
 * never keep a node out of the mesh. The test opens more connections while a node is down.
 */
import test from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { type MeshMember, withMesh } from '../../support/mesh-processes.ts'
import { RespSocket } from '../../support/resp-socket.ts'

const VISITS = 2000
const SILENT_CONNECTIONS = 200
const AGAIN_MS = 50
const FLAGS = ['--mesh-secret', 'of the strangers test']

/** Keeps a fixed number of connections open to each port, reopening any that are closed. */
class ConnectionFlood {
  #isOver = false
  readonly #besiegers: readonly Promise<void>[]

  constructor(members: readonly MeshMember[]) {
    const each = Array.from({ length: SILENT_CONNECTIONS })
    this.#besiegers = members.flatMap((member) => each.map(() => this.#besiege(member)))
  }

  async end(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#besiegers)
  }

  async #besiege({ busPort, host }: MeshMember): Promise<void> {
    while (!this.#isOver) {
      // No process listens while the node is down.
      const socket = await RespSocket.connect(busPort, host).catch(() => undefined)
      await socket?.closed()
      await pause(AGAIN_MS)
    }
  }
}

test('a killed node can rejoin while silent connections fill every bus port', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, FLAGS, async (mesh) => {
    const victim = mesh.at(2)
    for (let left = VISITS; left > 0; left -= 100) {
      const visitors = Array.from({ length: 100 }, () => RespSocket.connect(mesh.at(0).busPort))
      for (const visitor of await Promise.all(visitors)) visitor.destroy()
    }
    const siege = new ConnectionFlood(mesh.running)
    try {
      await victim.kill()
      await mesh.restart(victim)
      await mesh.formed(3)
    } finally {
      await siege.end()
    }
  })
})
