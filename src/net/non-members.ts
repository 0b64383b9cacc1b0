/**
 * A one-shot request between two hosts, one of which may be a non-member peer. A node uses it to join, and a removed
 * node to find out that it was removed. libp2p authenticates both PeerIds and encrypts the traffic. This request is the
 * only thing that a non-member peer can do.
 *
 *     client → server   REQUEST   the request as metadata, at most 4096 bytes
 *     server → client   REPLY     the response as metadata, or FAILURE with an error
 *
 * A non-member peer is accepted only while the service admits it. Their number and their connection time are limited.
 */
import type { Connection } from '@libp2p/interface';
import { ArchipelagoError, type Clock, type Log } from '../base/index.ts';
import { abortConnection } from './abort.ts';
import { FrameChannel } from './channel.ts';
import { KIND_FAILURE, KIND_REPLY, KIND_REQUEST, ProtocolError } from './frame.ts';
import { decodeError, encodeError } from './handshake.ts';
import type { PeerIdentity } from './identity.ts';
import type { Node, Opened } from './libp2p-node.ts';

/** The last component of the protocol name, where links have their traffic class. */
export const ONE_SHOT = 'ask';
/** Each non-member peer can open up to eight streams, and each stream uses some memory. */
const MAX_NON_MEMBERS = 4;
/** The time limit from connecting to the end of the response. */
const NON_MEMBER_TIMEOUT_MS = 20_000;
const MAX_RESPONSE_BYTES = 256 * 1024;
const MAX_ERROR_BYTES = 4096;

export interface NonMemberService {
  /** Returns true if a PeerId that is not in the peer list may send a request now. Members always may. */
  admits(peerId: string): boolean;
  /** Handles a request from the authenticated `peerId`. A rejection is sent to the peer as the error. */
  handle(peerId: string, body: Uint8Array): Promise<Uint8Array>;
}

export interface OneShotRequest {
  readonly peerId: string;
  /** Tried in this order. */
  readonly addresses: readonly string[];
  readonly body: Uint8Array;
  readonly timeoutMs: number;
}

export interface NonMemberServerOptions {
  readonly service: NonMemberService;
  readonly isMember: (peerId: string) => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** The server side. */
export class NonMemberServer {
  private readonly options: NonMemberServerOptions;
  private readonly connections = new Set<Connection>();

  constructor(options: NonMemberServerOptions) {
    this.options = options;
  }

  admits(peerId: string): boolean {
    return this.options.service.admits(peerId);
  }

  /** Must be called for every inbound connection. A non-member's connection is counted, and closed at its deadline. */
  opened(connection: Connection): void {
    const { clock, log, isMember } = this.options;
    const peerId = connection.remotePeer.toString();
    if (isMember(peerId)) return;
    if (this.connections.size >= MAX_NON_MEMBERS) {
      log.warn({ peerId }, 'refused a non-member peer: too many are connected');
      abortConnection(connection, new Error('too many non-member peers'));
      return;
    }
    this.connections.add(connection);
    const timer = clock.setTimer(NON_MEMBER_TIMEOUT_MS, () =>
      abortConnection(connection, new Error('a non-member peer exceeded its time limit')),
    );
    connection.addEventListener('close', () => {
      timer.cancel();
      this.connections.delete(connection);
    });
  }

  accept({ stream, connection }: Opened): void {
    const peerId = connection.remotePeer.toString();
    if (!this.options.isMember(peerId) && !this.admits(peerId)) {
      abortConnection(connection, new Error('the peer is not admitted'));
      return;
    }
    const channel = new FrameChannel(stream, connection);
    let hasRequest = false;
    let ended = false;
    channel.listen(
      ({ kind }, body) => {
        if (hasRequest || kind !== KIND_REQUEST) throw new ProtocolError('only one request is allowed per connection');
        hasRequest = true;
        this.options.service.handle(peerId, body).then(
          (response) => {
            if (!ended) channel.send(KIND_REPLY, 1, 0, response);
          },
          (error: unknown) => {
            if (!ended)
              channel.send(
                KIND_FAILURE,
                1,
                0,
                encodeError(ArchipelagoError.from(error, 'handling a one-shot request'), MAX_ERROR_BYTES),
              );
          },
        );
      },
      () => {
        ended = true;
      },
      () => {},
    );
  }
}

/** The client side, for a process that has no host. It does not listen on any address. */
export async function requestAsNonMember(
  identity: PeerIdentity,
  purpose: string,
  request: OneShotRequest,
  clock: Clock,
): Promise<Uint8Array> {
  const { startNode } = await import('./libp2p-node.ts');
  const noInbound = { isAllowed: () => false, denied: () => {}, opened: () => {}, protocols: [], accept: () => {} };
  const node = await startNode({ identity, listen: [], clock, ...noInbound });
  try {
    return await sendOneShot(node, purpose, request, clock);
  } finally {
    await node.stop();
  }
}

/**
 * Sends a one-shot request. Rejects with the server's error, with `forbidden` if the server admits no non-member peer,
 * with `unavailable` if it is unreachable or has another PeerId, or with `timeout`, in which case the request may have
 * been delivered.
 */
export async function sendOneShot(
  node: Node,
  purpose: string,
  request: OneShotRequest,
  clock: Clock,
): Promise<Uint8Array> {
  const { peerId, addresses, body, timeoutMs } = request;
  const attempt = new AbortController();
  const where = `${peerId} at ${addresses.join(', ')}`;
  const timer = clock.setTimer(timeoutMs, () =>
    attempt.abort(new ArchipelagoError('timeout', `no response from ${where} within ${timeoutMs} ms`)),
  );
  try {
    const connection = await node.dial(peerId, [...addresses], attempt.signal).catch((error: unknown) => {
      if (attempt.signal.aborted) throw attempt.signal.reason;
      throw new ArchipelagoError('unavailable', `cannot reach ${where}: ${(error as Error).message}`, { cause: error });
    });
    const stream = await connection
      .newStream(`/archipelago/${purpose}/${ONE_SHOT}`, { signal: attempt.signal })
      .catch((error: unknown) => {
        abortConnection(connection, error as Error);
        if (attempt.signal.aborted) throw attempt.signal.reason;
        throw new ArchipelagoError(
          'forbidden',
          `${where} does not admit non-member peers: ${(error as Error).message}`,
          {
            cause: error,
          },
        );
      });
    return await exchange(new FrameChannel(stream, connection), body, attempt.signal);
  } finally {
    timer.cancel();
  }
}

function exchange(channel: FrameChannel, body: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
  const done = new ArchipelagoError('unavailable', 'the request has completed');
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => channel.end(signal.reason as ArchipelagoError));
    channel.admit(MAX_RESPONSE_BYTES, 0);
    channel.listen(
      ({ kind }, metadata) => {
        if (kind === KIND_REPLY) resolve(metadata);
        else if (kind === KIND_FAILURE) reject(decodeError(metadata));
        else throw new ProtocolError(`a frame of kind ${kind} is not a response`);
        channel.end(done);
      },
      // Also called after a response, when the promise is already settled.
      (error) => reject(error),
      () => {},
    );
    channel.send(KIND_REQUEST, 1, 0, body);
  });
}
