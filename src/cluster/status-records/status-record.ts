/**
 * The node status record: a node's own state in the store, which lets it detect that its directory was restored from an
 * older copy. The record has a fixed length, so that it can be overwritten in a full store.
 *
 *    0  u32 CRC-32 of the rest of the record
 *    4  u32 version, 1
 *    8  u64 starts
 *   16  8 bytes, run id
 *   24  u64 writes
 *   32  u64 term
 *   40  u64 index
 *   48  u64 term of that entry
 *   56  u32 1 if stopped
 *   60  u32 CRC-32 of the name voted for, 0 for none
 *   64  u32 length of the node's name, then the name, then zeros up to offset 256
 */
import { ArchipelagoError, assert, crc32, readCounter, viewOf, writeCounter } from '../../base/index.ts';
import { type NodeStore, STATUS_RECORD_BYTES } from '../../blocker/index.ts';

const VERSION = 1;
const NAME_AT = 68;

/** One start of a node. Starts from two copies of a directory have the same number but different `run` ids. */
export interface Start {
  /** The number of starts so far, including this one. */
  readonly starts: number;
  /** 16 random hexadecimal digits. */
  readonly run: string;
}

export interface StatusRecord extends Start {
  readonly node: string;
  /**
   * Incremented by each update. A reader that sees it change can conclude that the node is running, without relying on
   * clocks.
   */
  readonly writes: number;
  /** The newest term on the node's disk, and its vote in that term, encoded by `voteOf`. */
  readonly term: number;
  readonly vote: number;
  /** Index and term of the last Raft entry that is both committed and on the node's disk. */
  readonly index: number;
  readonly indexTerm: number;
  /** True after a clean stop. This run writes no further updates. */
  readonly stopped: boolean;
}

export function voteOf(votedFor: string | null): number {
  return votedFor === null ? 0 : crc32(votedFor);
}

export function encodeStatusRecord({
  node,
  starts,
  run,
  writes,
  term,
  vote,
  index,
  indexTerm,
  stopped,
}: StatusRecord): Uint8Array {
  const bytes = new Uint8Array(STATUS_RECORD_BYTES);
  const view = viewOf(bytes);
  const name = Buffer.from(node);
  assert(
    NAME_AT + name.byteLength <= STATUS_RECORD_BYTES && run.length === 16,
    'the node name fits into its status record',
  );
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
export function decodeStatusRecord(bytes: Uint8Array, node: string): StatusRecord {
  const view = viewOf(bytes);
  if (bytes.byteLength !== STATUS_RECORD_BYTES || view.getUint32(0) !== crc32(bytes.subarray(4))) throw damaged(node);
  const version = view.getUint32(4);
  if (version !== VERSION) {
    const hint = 'run the newer version of Archipelago that wrote it';
    throw new ArchipelagoError(
      'unsupported-version',
      `the status record of node ${node} has version ${version}; this program supports version ${VERSION}`,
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
  return new ArchipelagoError('corrupt', `the status record of node ${node} in the store is damaged`, {
    hint: 'check whether the store has lost other data too',
  });
}

/** A node's access to its own status record. */
export interface OwnStatusRecord {
  read(): Promise<StatusRecord | null>;
  write(statusRecord: StatusRecord): Promise<void>;
  /** Returns the cluster's incarnation as recorded in the store. */
  incarnation(): Promise<number>;
}

export function statusRecordStore(store: NodeStore, node: string): OwnStatusRecord {
  return {
    incarnation: () => store.incarnation(),
    async read() {
      const bytes = await store.readStatusRecord(node);
      return bytes === null ? null : decodeStatusRecord(bytes, node);
    },
    write: (statusRecord) => store.writeStatusRecord(node, encodeStatusRecord(statusRecord)),
  };
}
