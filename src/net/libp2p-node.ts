/**
 * The only module that loads libp2p. It is imported when a host starts, so commands that contact no peer save half a
 * second. It uses TCP, Noise and yamux, without identify, discovery or auto-dial. The connection monitor is off,
 * because each of its pings opens a stream, which costs 2 ms; sessions send a small keep-alive frame instead.
 */
import { noise } from '@chainsafe/libp2p-noise';
import { yamux } from '@chainsafe/libp2p-yamux';
import type { Connection, Logger, Stream } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { ArchipelagoError, type Clock, pause } from '../base/index.ts';
import { abortConnection } from './abort.ts';
import type { PeerIdentity } from './identity.ts';
import { guardFirstBytes } from './inbound-guard.ts';
import { noiseCrypto } from './noise-crypto.ts';
import { WINDOW_BYTES } from './yamux-stream.ts';

/** Our streams are never paused, so this is only a safety limit. It must exceed the window. */
const MAX_READ_BUFFER_BYTES = 4 * 1024 * 1024;
/** A stream that exceeds this is reset. libp2p itself sends only the protocol negotiation. */
const MAX_WRITE_BUFFER_BYTES = 4 * 1024 * 1024;
/** An inbound connection that sends nothing is dropped after this time. */
const INBOUND_UPGRADE_TIMEOUT_MS = 3000;
/** All nodes of an embedded cluster connect from one address, and all reconnect at once. */
const INBOUND_CONNECTIONS_PER_SECOND = 200;
const MAX_PENDING_INBOUND = 100;
/**
 * Above this, libp2p closes connections of its own choice. It leaves space for two traffic classes to each of 1,024
 * members, while each is being replaced.
 */
const MAX_CONNECTIONS = 4096;
/** A connection without one of our streams is closed after this time. */
const IDLE_CONNECTION_MS = 10_000;

export interface Opened {
  stream: Stream;
  connection: Connection;
}

export interface NodeOptions {
  identity: PeerIdentity;
  listen: string[];
  clock: Clock;
  isAllowed(peerId: string): boolean;
  /** Called when an authenticated non-member peer is refused. */
  denied(peerId: string): void;
  /** Called for each inbound connection once it is authenticated and admitted. */
  opened(connection: Connection): void;
  /** Inbound streams of these protocols go to `accept`. */
  protocols: string[];
  accept(protocol: string, opened: Opened): void;
}

export interface Node {
  readonly addresses: string[];
  /** Opens a new connection to the peer. */
  dial(peerId: string, addresses: string[], signal: AbortSignal): Promise<Connection>;
  /** Opens a new connection to the peer, never reusing an existing one, and a stream of the protocol on it. */
  open(peerId: string, address: string, protocol: string, signal: AbortSignal): Promise<Opened>;
  /** Closes all connections to a peer. */
  drop(peerId: string): void;
  stop(): Promise<void>;
}

export async function startNode(options: NodeOptions): Promise<Node> {
  for (const address of options.listen) parseAddress(address);
  const libp2p = await createLibp2p({
    start: false,
    privateKey: options.identity.privateKey,
    logger: { forComponent: () => silentLogger },
    addresses: { listen: options.listen },
    transports: [tcp({ dialOpts: { noDelay: true }, listenOpts: { noDelay: true } })],
    connectionEncrypters: [noise({ crypto: noiseCrypto })],
    streamMuxers: [
      yamux({
        enableKeepAlive: false,
        maxInboundStreams: 8,
        maxOutboundStreams: 8,
        streamOptions: {
          initialStreamWindowSize: WINDOW_BYTES,
          maxStreamWindowSize: WINDOW_BYTES,
          maxReadBufferLength: MAX_READ_BUFFER_BYTES,
          maxWriteBufferLength: MAX_WRITE_BUFFER_BYTES,
        },
      }),
    ],
    connectionMonitor: { enabled: false },
    connectionManager: {
      maxConnections: MAX_CONNECTIONS,
      // Each peer has at most one dial in flight. In a queue, it would time out behind dials to unresponsive peers.
      maxParallelDials: MAX_CONNECTIONS,
      maxDialQueueLength: MAX_CONNECTIONS,
      inboundConnectionThreshold: INBOUND_CONNECTIONS_PER_SECOND,
      maxIncomingPendingConnections: MAX_PENDING_INBOUND,
      inboundUpgradeTimeout: INBOUND_UPGRADE_TIMEOUT_MS,
    },
    connectionGater: {
      denyDialMultiaddr: () => false,
      denyInboundConnection: (connection) => {
        guardFirstBytes(connection);
        return false;
      },
      // The first hook at which the peer's identity is known and authenticated.
      denyInboundEncryptedConnection: (peer) => {
        const allowed = options.isAllowed(peer.toString());
        if (!allowed) options.denied(peer.toString());
        return !allowed;
      },
    },
  });
  for (const protocol of options.protocols) {
    await libp2p.handle(protocol, (stream, connection) => options.accept(protocol, { stream, connection }), {
      maxInboundStreams: 1,
    });
  }
  libp2p.addEventListener('connection:open', ({ detail: connection }) => {
    closeIfUnused(connection, options.clock);
    if (connection.direction === 'inbound') options.opened(connection);
  });
  try {
    await libp2p.start();
  } catch (error) {
    throw cannotListen(options.listen, error);
  }
  return wrap(libp2p, options.clock);
}

/** Parses a multiaddr for TCP. Throws `invalid-argument` if it is malformed. */
function parseAddress(address: string): Multiaddr {
  try {
    return multiaddr(address.split('/p2p/')[0]!);
  } catch (error) {
    throw notAnAddress(address, error);
  }
}

function cannotListen(addresses: string[], cause: unknown): ArchipelagoError {
  return new ArchipelagoError('unavailable', `cannot listen on ${addresses.join(', ')}: ${(cause as Error).message}`, {
    cause,
  });
}

function notAnAddress(address: string, cause: unknown): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', `'${address}' is not a multiaddr`, {
    cause,
    hint: 'for example /ip4/10.0.0.1/tcp/9100',
  });
}

function wrap(libp2p: Awaited<ReturnType<typeof createLibp2p>>, clock: Clock): Node {
  /** The dial in flight to each peer. Its signal bounds its duration, and thereby the wait for it. */
  const dials = new Map<string, Promise<unknown>>();
  /**
   * Serializes dials per peer. libp2p merges a dial into one that is in flight to the same peer, even with `force`, and
   * returns the same connection to both; the first user to finish would close it for the other. A link's dial and a
   * one-shot request can coincide.
   */
  const dial = async (peerId: string, addresses: string[], signal: AbortSignal): Promise<Connection> => {
    for (let before = dials.get(peerId); before !== undefined; before = dials.get(peerId)) await before;
    signal.throwIfAborted();
    const targets = addresses.map((address) => parseAddress(address).encapsulate(`/p2p/${peerId}`));
    const dialled = libp2p.dial(targets, { force: true, signal });
    // Wait one more event loop iteration after any outcome, because libp2p dequeues a dial only after it has settled.
    const over = dialled.catch(() => undefined).then(() => pause(clock, 0));
    dials.set(
      peerId,
      over.then(() => dials.delete(peerId)),
    );
    return dialled;
  };
  return {
    dial,
    get addresses() {
      return libp2p.getMultiaddrs().map((address) => address.toString().split('/p2p/')[0]!);
    },
    async open(peerId, address, protocol, signal) {
      const connection = await dial(peerId, [address], signal);
      try {
        // Dials are serialized, so this is a bug in this module.
        if (connection.streams.length > 0)
          throw new ArchipelagoError('internal', 'the dial returned a connection that is in use');
        return { connection, stream: await connection.newStream(protocol, { signal }) };
      } catch (error) {
        if (connection.streams.length === 0) abortConnection(connection, error as Error);
        throw error;
      }
    },
    drop(peerId) {
      for (const connection of libp2p.getConnections()) {
        if (connection.remotePeer.toString() === peerId)
          abortConnection(connection, new Error('the peer is no longer allowed'));
      }
    },
    async stop() {
      for (const connection of libp2p.getConnections()) abortConnection(connection, new Error('the node is stopping'));
      await libp2p.stop();
    },
  };
}

function closeIfUnused(connection: Connection, clock: Clock): void {
  const timer = clock.setTimer(IDLE_CONNECTION_MS, () => {
    if (connection.streams.length === 0)
      abortConnection(connection, new Error('no stream was opened on the connection'));
  });
  connection.addEventListener('close', () => timer.cancel());
}

/**
 * libp2p logs several times per frame, and even its own disabled logger costs more than this one. Errors still reach us
 * as exceptions and events.
 */
const silentLogger: Logger = Object.assign(() => {}, {
  error() {},
  trace() {},
  enabled: false,
  newScope: () => silentLogger,
});
