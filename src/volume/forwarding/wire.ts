/**
 * The protocol between data processes. `net` defines the frames; this file defines the frame types and their protobuf
 * metadata.
 *
 * Wire version 1. A forwarded I/O carries the session that its attach opened, so that the owner can reject I/O of an
 * older session. A change also carries a sequence number, so that a resent change is not executed twice
 * (`sequences.ts`).
 */
import { isUtf8 } from 'node:buffer';
import protobuf from 'protobufjs/light.js';
import { ArchipelagoError, assert, type Generation, type PageRef, viewOf, writeCounter } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { Term } from '../../mapper/index.ts';
import type { Extent } from '../device.ts';
import type { IoGrant, Tokens } from '../limits/io-budget.ts';
import { WRITER_ACTIONS, type WriterRequest, type WriterState } from '../writers/gate.ts';
import { NO_CLIENT, termOf, VOID_TICKET } from '../writers/rule.ts';
import { type CompletedChanges, MAX_SEQUENCE, SEQUENCE_WINDOW } from './sequences.ts';

// Without Long, 64-bit fields decode to numbers, which represent all our counters exactly. This must precede the setup
// of any type.
protobuf.util.Long = undefined as unknown as typeof protobuf.util.Long;
protobuf.configure();

/** Frame types of requests on bulk links. The payload of `HAND_OVER` and `PREPARE` is `encodeObjectNames`. */
export const ATTACH = 1;
export const DETACH = 2;
export const IO = 3;
export const HAND_OVER = 4;
/** The number of clients behind a session has changed; an `AttachMessage`. */
export const CLIENTS = 5;
/** Requests the allocated extents of a range; an `ExtentsMessage`. The response payload is `encodeExtents`. */
export const EXTENTS = 6;
/** Like `EXTENTS`, with the root of a base map. */
export const CHANGED_EXTENTS = 16;
/**
 * State that the next owner can receive ahead of a handover; a `PrepareMessage`, with the same payload as a handover.
 */
export const PREPARE = 8;

/** A client at the sender has written for the first time; a `FirstWriteMessage`. */
export const FIRST_WRITE = 7;

/** Requests tokens for a volume with I/O limits; a `TokensMessage`. The response, sent at once, is an `IoGrant`. */
export const TOKENS = 10;

/** A request to the owner's `WriterGate`. See `encodeWriterRequest` and `encodeWriterState`. */
export const WRITER = 17;
/** Asks a node whether the guard protects one of its clients. */
export const PRESENCE = 18;

/** Response statuses. */
export const DONE = 0;
/** The owner or epoch has changed, or the session has ended. Nothing was executed; resend to the current owner. */
export const MOVED = 1;
/** The I/O failed; the metadata is an `ErrorMessage`. */
export const FAILED = 2;
/**
 * The next owner accepts a `HAND_OVER`, but could not open all unsynced block objects, so the owner must sync them
 * first.
 */
export const SYNC_FIRST = 3;
/** The change was not executed, because its client must claim the volume first. */
export const UNCLAIMED = 4;

export interface AttachMessage {
  volume: number;
  epoch: number;
  session: number;
  /** Clients of the volume at the sender. */
  clients: number;
  /** Identifies the sender's process in all its sessions for the volume. */
  origin: number;
}

export interface IoMessage {
  session: number;
  kind: number;
  offset: number;
  length: number;
  fua: boolean;
  /** The sequence number of a change; 0 for I/O that is safe to repeat. */
  sequence: number;
  /** The distance from `sequence` down to the oldest unacknowledged number. */
  behind: number;
  isDiscard: boolean;
  /** The id of the client, or `NO_CLIENT`. */
  client: number;
}

export interface ExtentsMessage {
  session: number;
  offset: number;
  length: number;
  maxExtents: number;
}

export interface FirstWriteMessage {
  session: number;
  /** The sender's liveness epoch, under which it would own the volume. */
  livenessEpoch: number;
  /** The volume's epoch when the client attached. */
  attachedEpoch: number;
}

export interface TokensMessage extends Tokens {
  session: number;
}

export interface PrepareMessage {
  volume: number;
  /** The epoch under which the receiver will own the volume. The message is valid only for that epoch. */
  epoch: number;
  /** Increases with each attempt of the owner. */
  attempt: number;
  /** Number of block object ids sent earlier in this attempt. The first message has no ids. */
  idCount: number;
}

export interface HandOverMessage extends PrepareMessage {
  nextPageSequence: number;
  /** The result of `encodeCompleted`. */
  answered: Uint8Array;
  /** An administrator has placed the volume on the receiver. */
  placed: boolean;
  isGateOpen: boolean;
}

export interface ErrorMessage {
  code: string;
  message: string;
  hint: string;
}

/** A malformed message fails its request. An assertion would stop every volume of this node for a peer's fault. */
export function malformed(what: string): ArchipelagoError {
  return new ArchipelagoError('io-error', `a data link carried a malformed ${what}`, {
    hint: 'check the logs and the versions of both nodes',
  });
}

function readCounter(view: DataView, at: number, max = Number.MAX_SAFE_INTEGER): number {
  const value = view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4);
  if (value > max) throw malformed('counter');
  return value;
}

type FieldRule = 'uint64' | 'uint32' | 'bool' | 'string' | 'bytes';

interface Codec<Message> {
  encode(message: Message): Uint8Array;
  /** Throws `io-error` for an invalid message, or for a number outside the safe integer range. */
  decode(bytes: Uint8Array): Message;
}

function codec<Message extends object>(
  name: string,
  fields: Record<keyof Message & string, FieldRule>,
): Codec<Message> {
  const type = new protobuf.Type(name);
  Object.entries<FieldRule>(fields).forEach(([field, rule], place) => {
    type.add(new protobuf.Field(field, place + 1, rule));
  });
  new protobuf.Root().add(type);
  type.setup();
  const counters = Object.keys(fields).filter(
    (field) => fields[field as keyof Message & string] === 'uint64',
  ) as (keyof Message)[];
  return {
    encode: (message) => type.encode(message as Record<string, unknown>).finish(),
    decode: (bytes) => {
      let message: Message;
      try {
        message = type.decode(bytes) as unknown as Message;
      } catch {
        throw malformed(`${name} message`);
      }
      for (const field of counters)
        if (!Number.isSafeInteger(message[field])) throw malformed(`${name}.${String(field)}`);
      return message;
    },
  };
}

export const attachCodec = codec<AttachMessage>('Attach', {
  volume: 'uint64',
  epoch: 'uint64',
  session: 'uint64',
  clients: 'uint32',
  origin: 'uint64',
});
export const ioCodec = codec<IoMessage>('Io', {
  session: 'uint64',
  kind: 'uint32',
  offset: 'uint64',
  length: 'uint32',
  fua: 'bool',
  sequence: 'uint64',
  behind: 'uint32',
  isDiscard: 'bool',
  client: 'uint64',
});
const RANGE = { session: 'uint64', offset: 'uint64', length: 'uint64', maxExtents: 'uint32' } as const;
export const extentsCodec = codec<ExtentsMessage>('Extents', RANGE);
export const changedExtentsCodec = codec<ExtentsMessage & PageRef>('ChangedExtents', {
  ...RANGE,
  generation: 'uint64',
  sequence: 'uint64',
  checksum: 'uint32',
  blocks: 'uint64',
});
export const firstWriteCodec = codec<FirstWriteMessage>('FirstWrite', {
  session: 'uint64',
  livenessEpoch: 'uint64',
  attachedEpoch: 'uint64',
});
export const tokensCodec = codec<TokensMessage>('Tokens', { session: 'uint64', requests: 'uint32', bytes: 'uint64' });
export const grantCodec = codec<IoGrant>('Grant', { requests: 'uint32', bytes: 'uint64', waitMs: 'uint32' });
const ATTEMPT = { volume: 'uint64', epoch: 'uint64', attempt: 'uint64', idCount: 'uint32' } as const;
export const prepareCodec = codec<PrepareMessage>('Prepare', ATTEMPT);
export const handOverCodec = codec<HandOverMessage>('HandOver', {
  ...ATTEMPT,
  nextPageSequence: 'uint64',
  answered: 'bytes',
  placed: 'bool',
  isGateOpen: 'bool',
});
export const errorCodec = codec<ErrorMessage>('Error', { code: 'string', message: 'string', hint: 'string' });
export const presenceCodec = codec<{ volume: number; client: number }>('Presence', {
  volume: 'uint64',
  client: 'uint64',
});
export const presenceReplyCodec = codec<{ isProtected: boolean }>('PresenceReply', { isProtected: 'bool' });

const TERM = { epoch: 'uint64', count: 'uint64' } as const;
const writerRequestCodec = codec<Term & Record<'session' | 'action' | 'id', number>>('WriterRequest', {
  ...TERM,
  session: 'uint64',
  action: 'uint32',
  id: 'uint64',
});
const writerStateCodec = codec<
  Term &
    Omit<WriterState, 'writer' | 'position'> & { client: number; node: string; ownerEpoch: number; flushes: number }
>('WriterState', {
  ...TERM,
  client: 'uint64',
  node: 'string',
  isExempt: 'bool',
  isChanging: 'bool',
  ownerEpoch: 'uint64',
  flushes: 'uint64',
  markingFlush: 'uint64',
});

export function encodeWriterRequest(session: number, { action, id, ticket }: WriterRequest): Uint8Array {
  return writerRequestCodec.encode({ ...(ticket ?? VOID_TICKET), session, action: WRITER_ACTIONS.indexOf(action), id });
}

export function decodeWriterRequest(bytes: Uint8Array): WriterRequest & { readonly session: number } {
  const { epoch, count, session, action: place, id } = writerRequestCodec.decode(bytes);
  const action = WRITER_ACTIONS[place];
  if (action === undefined || id === NO_CLIENT) throw malformed('request for a writer');
  return { session, action, id, ticket: { epoch, count } };
}

export function encodeWriterState({ writer, position, ...rest }: WriterState): Uint8Array {
  const { client = NO_CLIENT, node = '' } = writer ?? {};
  const { epoch: ownerEpoch, flushes } = position;
  return writerStateCodec.encode({ ...termOf(writer), client, node, ownerEpoch, flushes, ...rest });
}

export function decodeWriterState(bytes: Uint8Array): WriterState {
  const { epoch, count, client, node, isExempt, isChanging, ownerEpoch, flushes, markingFlush } =
    writerStateCodec.decode(bytes);
  const writer = client === NO_CLIENT ? null : { term: { epoch, count }, client, node };
  return { writer, isExempt, isChanging, position: { epoch: ownerEpoch, flushes }, markingFlush };
}

/** Returns the error of a `FAILED` response, or the reason why it cannot be read. */
export function decodeFailure(metadata: Uint8Array): ArchipelagoError {
  try {
    return ArchipelagoError.fromBody(errorCodec.decode(metadata));
  } catch (error) {
    return ArchipelagoError.from(error, 'decoding a response');
  }
}

const NAME_BYTES = 16;

/** Encodes the payload of a handover: the ids of unsynced block objects as generation (8) and index (8), big-endian. */
export function encodeObjectNames(names: readonly ObjectName[]): Uint8Array {
  const bytes = new Uint8Array(names.length * NAME_BYTES);
  const view = viewOf(bytes);
  names.forEach(({ generation, index }, place) => {
    writeCounter(view, place * NAME_BYTES, generation);
    writeCounter(view, place * NAME_BYTES + 8, index);
  });
  return bytes;
}

export function decodeObjectNames(bytes: Uint8Array): ObjectName[] {
  if (bytes.byteLength % NAME_BYTES !== 0) throw malformed('list of block objects');
  const view = viewOf(bytes);
  const names: ObjectName[] = [];
  for (let at = 0; at < bytes.byteLength; at += NAME_BYTES)
    names.push({ generation: readCounter(view, at) as Generation, index: readCounter(view, at + 8) });
  return names;
}

const DONE_BYTES = SEQUENCE_WINDOW / 8;

/**
 * Encodes, for each node: its name as length (1) and UTF-8, origin (8), oldest (8), and one bit for each sequence
 * number from `oldest` on, lowest bit first. Big-endian.
 */
export function encodeCompleted(changes: readonly CompletedChanges[]): Uint8Array {
  return Buffer.concat(
    changes.map(({ node, origin, oldest, sequences }) => {
      const name = Buffer.from(node);
      assert(name.byteLength < 256, 'node names are short');
      const bytes = Buffer.alloc(1 + name.byteLength + 16 + DONE_BYTES);
      bytes[0] = name.byteLength;
      bytes.set(name, 1);
      const at = 1 + name.byteLength;
      writeCounter(viewOf(bytes), at, origin);
      writeCounter(viewOf(bytes), at + 8, oldest);
      const bits = bytes.subarray(at + 16);
      for (const sequence of sequences)
        bits[(sequence - oldest) >> 3] = (bits[(sequence - oldest) >> 3] as number) | (1 << ((sequence - oldest) & 7));
      return bytes;
    }),
  );
}

export function decodeCompleted(bytes: Uint8Array): CompletedChanges[] {
  const changes: CompletedChanges[] = [];
  // protobufjs decodes an absent field as a plain array.
  if (bytes.length === 0) return changes;
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.byteLength; ) {
    const nameEnd = at + 1 + (bytes[at] as number);
    const end = nameEnd + 16 + DONE_BYTES;
    const name = bytes.subarray(at + 1, nameEnd);
    if (end > bytes.byteLength || !isUtf8(name)) throw malformed('deduplication state');
    const bits = bytes.subarray(nameEnd + 16, end);
    const [origin, oldest] = [readCounter(view, nameEnd), readCounter(view, nameEnd + 8, MAX_SEQUENCE)];
    const sequences: number[] = [];
    for (let place = 0; place < SEQUENCE_WINDOW; place++)
      if (((bits[place >> 3] as number) >> (place & 7)) & 1) sequences.push(oldest + place);
    changes.push({ node: Buffer.from(name).toString(), origin, oldest, sequences });
    at = end;
  }
  return changes;
}

export const EXTENT_BYTES = 8;

/**
 * Encodes the payload of a response to `EXTENTS`: for each extent, twice its length, plus one if it is allocated (8),
 * big-endian.
 */
export function encodeExtents(extents: readonly Extent[]): Uint8Array {
  const bytes = new Uint8Array(extents.length * EXTENT_BYTES);
  const view = viewOf(bytes);
  extents.forEach(({ lengthBytes, allocated }, place) => {
    view.setBigUint64(place * EXTENT_BYTES, 2n * BigInt(lengthBytes) + (allocated ? 1n : 0n));
  });
  return bytes;
}

/** The extents must cover 1 to `maxBytes` bytes. */
export function decodeExtents(bytes: Uint8Array, maxBytes: number): Extent[] {
  if (bytes.byteLength === 0 || bytes.byteLength % EXTENT_BYTES !== 0) throw malformed('list of extents');
  const view = viewOf(bytes);
  const extents: Extent[] = [];
  for (let at = 0, totalBytes = 0; at < bytes.byteLength; at += EXTENT_BYTES) {
    const value = view.getBigUint64(at);
    const lengthBytes = Number(value >> 1n);
    totalBytes += lengthBytes;
    if (lengthBytes === 0 || totalBytes > maxBytes) throw malformed('extent');
    extents.push({ lengthBytes, allocated: (value & 1n) === 1n });
  }
  return extents;
}
