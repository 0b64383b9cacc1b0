/**
 * What a node notes of itself in the store, so that it is refused when its directory comes back from an earlier copy. A
 * note has a fixed length, so that a store without room takes it.
 *
 *   0  u32 crc of what follows    4  u32 version, 1    8  u64 starts   16  8 bytes run   24  u64 writes   32  u64 term
 *                                                       40  u64 index
 *  48  u64 term of that entry    56  u32 1 if stopped  60  u32 CRC-32 of whom it voted for, 0 for nobody
 *  64  u32 length of the name, and the node's name    zeros up to 256
 */
import { ArchipelagoError, assert, crc32, readCounter, viewOf, writeCounter } from '../../../base/index.ts';
import { NOTE_BYTES, type NodeStore } from '../../../blocker/index.ts';

const VERSION = 1;
const NAME_AT = 68;

/** One start of a node. Two starts from copies of one directory have the same number, and differ by their run. */
export interface Start {
  /** Its how many-th it is. */
  readonly starts: number;
  /** 16 random hexadecimal digits. */
  readonly run: string;
}

export interface Note extends Start {
  readonly node: string;
  /**
   * Grows with each note: whoever finds another number a little later knows that the node runs. No clock is to be
   * trusted for that.
   */
  readonly writes: number;
  /** The newest term that the node has on its disk, and whom it voted for in it, as `voteOf` has that. */
  readonly term: number;
  readonly vote: number;
  /** The last entry of Raft's log that it knows to be committed and has on its disk, and the term of that entry. */
  readonly index: number;
  readonly indexTerm: number;
  /** This start has come to its end, and writes no more. */
  readonly stopped: boolean;
}

export function voteOf(votedFor: string | null): number {
  return votedFor === null ? 0 : crc32(votedFor);
}

export function encodeNote({ node, starts, run, writes, term, vote, index, indexTerm, stopped }: Note): Uint8Array {
  const bytes = new Uint8Array(NOTE_BYTES);
  const view = viewOf(bytes);
  const name = Buffer.from(node);
  assert(NAME_AT + name.byteLength <= NOTE_BYTES && run.length === 16, 'a note has room for its node');
  view.setUint32(4, VERSION);
  writeCounter(view, 8, starts);
  bytes.set(Buffer.from(run, 'hex'), 16);
  for (const [place, value] of [writes, term, index, indexTerm].entries()) writeCounter(view, 24 + 8 * place, value);
  view.setUint32(56, stopped ? 1 : 0);
  view.setUint32(60, vote);
  view.setUint32(64, name.byteLength);
  bytes.set(name, NAME_AT);
  view.setUint32(0, crc32(bytes.subarray(4)));
  return bytes;
}

/** Throws `corrupt` or `unsupported-version`. */
export function decodeNote(bytes: Uint8Array, node: string): Note {
  const view = viewOf(bytes);
  if (bytes.byteLength !== NOTE_BYTES || view.getUint32(0) !== crc32(bytes.subarray(4))) throw damaged(node);
  const version = view.getUint32(4);
  if (version !== VERSION) {
    const hint = 'run the newer version of Archipelago that wrote it';
    throw new ArchipelagoError(
      'unsupported-version',
      `the note of node ${node} has version ${version}; this program knows ${VERSION}`,
      { hint },
    );
  }
  const name = Buffer.from(bytes.subarray(NAME_AT, NAME_AT + view.getUint32(64))).toString();
  if (name !== node) throw damaged(node);
  return {
    node,
    starts: readCounter(view, 8),
    run: Buffer.from(bytes.subarray(16, 24)).toString('hex'),
    writes: readCounter(view, 24),
    term: readCounter(view, 32),
    vote: view.getUint32(60),
    index: readCounter(view, 40),
    indexTerm: readCounter(view, 48),
    stopped: view.getUint32(56) === 1,
  };
}

function damaged(node: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the note of node ${node} in the store is damaged`, {
    hint: 'see whether the store has lost other data too',
  });
}

/** What a node compares itself with. */
export interface OwnNote {
  read(): Promise<Note | null>;
  write(note: Note): Promise<void>;
  /** The cluster's, as the store has it. */
  incarnation(): Promise<number>;
}

export function noteIn(store: NodeStore, node: string): OwnNote {
  return {
    incarnation: () => store.incarnation(),
    async read() {
      const bytes = await store.readNote(node);
      return bytes === null ? null : decodeNote(bytes, node);
    },
    write: (note) => store.writeNote(node, encodeNote(note)),
  };
}
