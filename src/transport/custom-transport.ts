/**
 * Custom transport [Adapter]: the public types with which a program carries the links and the gossip of its embedded nodes, in
 * place of TCP and UDP. An address is `host:port`, as a node announces it; what it stands for is up to the transport.
 */
import type { Duplex } from 'node:stream'

export interface Transport {
  /** Called once for each node, before it sends anything. If it fails, so does the start of the node. */
  open(address: string, inbox: TransportInbox): TransportEndpoint | Promise<TransportEndpoint>
}

/** Takes what arrives for the node. `from` is the address that the other node was opened with. */
export interface TransportInbox {
  onConnection(from: string, stream: Duplex): void
  onDatagram(from: string, bytes: Uint8Array): void
}

export interface TransportEndpoint {
  /**
   * A stream that delivers all bytes in order, or closes. The node destroys it when it is done, and connects again after a failure.
   * An error with the code `ECONNREFUSED` or `ECONNRESET` says that the other node is gone, which speeds up a failover.
   */
  connect(to: string): Duplex | Promise<Duplex>
  /** At most 1,436 bytes, which are yours to keep. They may be lost, repeated or late. */
  sendDatagram(to: string, bytes: Uint8Array): void | Promise<void>
  /** The node has ended, and has destroyed its streams. */
  close(): void | Promise<void>
}
