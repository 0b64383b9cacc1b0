/**
 * The handshake that defines 'connected'. libp2p has authenticated the peer; here both sides compare the cluster id and
 * the wire version:
 *
 *     dialer → listener   HELLO   {"cluster": …, "versions": [oldest, newest], "limits": {…}, "told": {…}}
 *     listener → dialer   HELLO   the same, or REFUSED {"code": …, "message": …, "hint": …}
 *     dialer → listener   READY   or REFUSED
 *
 * The dialer is connected when it has sent READY, and the listener when it has read it. A dialer that is not on the
 * allow-list gets no response: its dial resolves and the connection then closes, which ends its handshake.
 *
 * If both ends dial at once, only one attempt gets as far as READY, so no request is sent on a connection that is about
 * to be replaced. A listener that accepts a HELLO abandons its own attempt. The lower PeerId ignores a HELLO once it
 * has sent its own, which the other end will accept.
 */
import { ArchipelagoError, EMPTY } from '../base/index.ts';
import type { FrameChannel } from './channel.ts';
import { KIND_HELLO, KIND_READY, KIND_REFUSED, ProtocolError, WIRE_VERSION } from './frame.ts';
import type { HostAgreement, Limits, WireVersions } from './types.ts';

export const OUR_WIRE_VERSIONS: WireVersions = { oldest: 1, newest: WIRE_VERSION };

/** The limits that a peer announces for the traffic that it accepts. */
export type PeerLimits = Omit<Limits, 'maxQueuedBytes'>;

const PEER_LIMITS = ['maxPayloadBytes', 'maxMetadataBytes', 'maxOutstandingRequests', 'maxOutstandingBytes'] as const;

export interface Hello {
  cluster: string;
  versions: WireVersions;
  limits: PeerLimits;
  /** See `HostAgreement`. Its name on the wire is `told`. */
  announcement: unknown;
}

/** This end's hello, and its check of the peer's. */
export interface OurHello extends Hello {
  readonly check: HostAgreement['check'];
}

export interface Agreement {
  version: number;
  peerLimits: PeerLimits;
}

/** The side that refused: `us` (the peer has yet to read the refusal), `them`, or `neither` if the connection broke. */
export type RefusedBy = 'us' | 'them' | 'neither';

/**
 * Exactly one of these is called, once. The call is synchronous, because session frames may follow in the same chunk of
 * the stream.
 */
export interface HandshakeEnd {
  agreed(agreement: Agreement): void;
  failed(error: ArchipelagoError, refusedBy: RefusedBy): void;
}

/** Runs the dialer's side. The caller enforces the timeout by ending the channel. */
export function handshakeAsDialer(channel: FrameChannel, ours: OurHello, end: HandshakeEnd): void {
  exchange(channel, end, (kind, metadata) => {
    const agreement = agree(ours, decodeHello(expect(KIND_HELLO, kind, metadata)));
    channel.send(KIND_READY, 0, 0, EMPTY);
    return agreement;
  });
  channel.send(KIND_HELLO, 0, 0, encodeJson(helloBody(ours)));
}

/** Runs the listener's side. A valid HELLO gets no response if `accepts` returns false. */
export function handshakeAsListener(
  channel: FrameChannel,
  ours: OurHello,
  accepts: () => boolean,
  end: HandshakeEnd,
): void {
  let agreement: Agreement | null = null;
  exchange(channel, end, (kind, metadata) => {
    if (agreement !== null) {
      expect(KIND_READY, kind, metadata);
      return agreement;
    }
    const offered = agree(ours, decodeHello(expect(KIND_HELLO, kind, metadata)));
    if (!accepts()) return null;
    agreement = offered;
    channel.send(KIND_HELLO, 0, 0, encodeJson(helloBody(ours)));
    return null;
  });
}

/** Sends the reason for a refusal. The peer then closes the connection. */
function refuse(channel: FrameChannel, error: ArchipelagoError): void {
  channel.send(KIND_REFUSED, 0, 0, encodeJson(error.toBody()));
}

/** Calls `step` with each frame until it returns an agreement or throws. */
function exchange(
  channel: FrameChannel,
  end: HandshakeEnd,
  step: (kind: number, metadata: Uint8Array) => Agreement | null,
): void {
  let over = false;
  channel.listen(
    (header, metadata) => {
      if (over) return;
      let agreement: Agreement | null = null;
      try {
        agreement = step(header.kind, metadata);
      } catch (error) {
        if (!(error instanceof ArchipelagoError)) throw error;
        over = true;
        if (header.kind !== KIND_REFUSED) refuse(channel, error);
        end.failed(error, header.kind === KIND_REFUSED ? 'them' : 'us');
      }
      if (agreement === null) return;
      over = true;
      end.agreed(agreement);
    },
    (error) => {
      if (over) return;
      over = true;
      end.failed(error, 'neither');
    },
    () => {},
  );
}

/** Returns the metadata of a frame of the expected kind. Throws the peer's error for a refusal. */
function expect(wanted: number, kind: number, metadata: Uint8Array): Uint8Array {
  if (kind === KIND_REFUSED) throw decodeError(metadata);
  if (kind !== wanted) throw new ProtocolError(`handshake frame of kind ${kind} instead of ${wanted}`);
  return metadata;
}

function agree(ours: OurHello, theirs: Hello): Agreement {
  if (theirs.cluster !== ours.cluster) {
    throw new ArchipelagoError(
      'forbidden',
      `a peer of cluster '${theirs.cluster}' connected to a node of cluster '${ours.cluster}'`,
      {
        hint: 'check the addresses and the cluster id in the configuration',
      },
    );
  }
  const version = Math.min(ours.versions.newest, theirs.versions.newest);
  if (version < ours.versions.oldest || version < theirs.versions.oldest) {
    throw new ArchipelagoError(
      'unsupported-version',
      `wire versions ${theirs.versions.oldest} to ${theirs.versions.newest} are incompatible with ` +
        `${ours.versions.oldest} to ${ours.versions.newest}`,
      { hint: 'upgrade the older node' },
    );
  }
  ours.check(theirs.announcement);
  return { version, peerLimits: theirs.limits };
}

function helloBody(hello: Hello): object {
  return {
    cluster: hello.cluster,
    versions: [hello.versions.oldest, hello.versions.newest],
    limits: hello.limits,
    told: hello.announcement,
  };
}

/** Unknown fields are ignored: a newer version may add some. */
function decodeHello(metadata: Uint8Array): Hello {
  const body = decodeJson(metadata);
  const {
    cluster,
    versions,
    limits,
    told = null,
  } = body as { cluster?: unknown; versions?: unknown; limits?: unknown; told?: unknown };
  if (typeof cluster !== 'string' || !Array.isArray(versions) || typeof limits !== 'object' || limits === null)
    throw malformed();
  const checked: PeerLimits = {
    maxPayloadBytes: 0,
    maxMetadataBytes: 0,
    maxOutstandingRequests: 0,
    maxOutstandingBytes: 0,
  };
  for (const name of PEER_LIMITS) checked[name] = counter((limits as Record<string, unknown>)[name]);
  return {
    cluster: cluster.slice(0, 200),
    versions: { oldest: counter(versions[0]), newest: counter(versions[1]) },
    limits: checked,
    announcement: told,
  };
}

function counter(value: unknown): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1) throw malformed();
  return value;
}

/** Encodes an error as the metadata of a REFUSED or FAILURE frame. */
export function encodeError(error: ArchipelagoError, maxBytes: number): Uint8Array {
  const body = error.toResponse();
  const encoded = encodeJson(body);
  // Truncate to an eighth of the limit, because a character may take six bytes in JSON.
  return encoded.byteLength <= maxBytes
    ? encoded
    : encodeJson({ ...body, message: body.message.slice(0, maxBytes >> 3), hint: null });
}

export function decodeError(metadata: Uint8Array): ArchipelagoError {
  const { code, message, hint, reason } = decodeJson(metadata) as Record<string, unknown>;
  return ArchipelagoError.fromBody({
    code: typeof code === 'string' ? code : 'internal',
    message: typeof message === 'string' ? message : 'the peer gave no reason',
    hint: typeof hint === 'string' ? hint : null,
    ...(typeof reason === 'string' && { reason }),
  });
}

function encodeJson(body: object): Uint8Array {
  return Buffer.from(JSON.stringify(body));
}

function decodeJson(metadata: Uint8Array): object {
  try {
    const body: unknown = JSON.parse(Buffer.from(metadata.buffer, metadata.byteOffset, metadata.byteLength).toString());
    if (typeof body === 'object' && body !== null) return body;
  } catch {
    // Reported below.
  }
  throw malformed();
}

function malformed(): ProtocolError {
  return new ProtocolError('malformed handshake or error frame');
}
