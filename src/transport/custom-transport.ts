/**
 * Public types that let an application supply its own transport for the links and gossip of embedded nodes, in place of
 * TCP and UDP. An address is the `host:port` that a node advertises; its interpretation is up to the transport.
 */
import type { Duplex } from 'node:stream'

export interface Transport {
  /** Called once per node, before it sends anything. If this fails, the node fails to start. */
  open(address: string, inbox: TransportInbox): TransportEndpoint | Promise<TransportEndpoint>
}

/** Receives the node's incoming traffic. `from` is the address the sending node was opened with. */
export interface TransportInbox {
  onConnection(from: string, stream: Duplex): void
  onDatagram(from: string, bytes: Uint8Array): void
}

export interface TransportEndpoint {
  /**
   * Returns a stream that delivers all bytes in order, or closes. The node destroys it when done and reconnects after a
   * failure. An error with code `ECONNREFUSED` or `ECONNRESET` signals that the other process has exited, which speeds up
   * failover.
   */
  connect(to: string): Duplex | Promise<Duplex>
  /** Sends at most 1,436 bytes. The transport may retain the buffer. Datagrams may be lost, duplicated or delayed. */
  sendDatagram(to: string, bytes: Uint8Array): void | Promise<void>
  /** Called after the node has stopped and destroyed its streams. */
  close(): void | Promise<void>
}
