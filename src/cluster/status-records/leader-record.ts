/**
 * The leader record: the identity and addresses of a recent leader, in the store. It leads a node back to the cluster
 * if every member that it has a record of is gone. It is stored like a node status record, under a name that no node
 * can have.
 *
 *    0  u32 CRC-32 of the rest of the record
 *    4  u32 version, 1
 *    8  u64 the cluster's incarnation
 *   16  the name, the PeerId and as many control addresses as fit, separated by spaces, then zeros up to offset 256
 */
import { ArchipelagoError, assert, crc32, readCounter, viewOf, writeCounter } from '../../base/index.ts';
import { type NodeStore, STATUS_RECORD_BYTES } from '../../blocker/index.ts';

const NAME = '_leader';
const VERSION = 1;
const TEXT_AT = 16;

export interface LeaderRecord {
  readonly incarnation: number;
  readonly name: string;
  readonly peerId: string;
  readonly controlAddresses: readonly string[];
}

export function writeLeaderRecord(store: Pick<NodeStore, 'writeStatusRecord'>, record: LeaderRecord): Promise<void> {
  const fits = (text: string) => TEXT_AT + Buffer.byteLength(text) <= STATUS_RECORD_BYTES;
  let text = `${record.name} ${record.peerId}`;
  assert(fits(text), 'a node name and a PeerId fit into the leader record');
  for (const address of record.controlAddresses) if (fits(`${text} ${address}`)) text += ` ${address}`;
  const bytes = new Uint8Array(STATUS_RECORD_BYTES);
  const view = viewOf(bytes);
  view.setUint32(4, VERSION);
  writeCounter(view, 8, record.incarnation);
  bytes.set(Buffer.from(text), TEXT_AT);
  view.setUint32(0, crc32(bytes.subarray(4)));
  return store.writeStatusRecord(NAME, bytes);
}

/** Resolves to null if there is none. Rejects with `corrupt` or `unsupported-version`. */
export async function readLeaderRecord(store: Pick<NodeStore, 'readStatusRecord'>): Promise<LeaderRecord | null> {
  const bytes = await store.readStatusRecord(NAME);
  if (bytes === null) return null;
  const view = viewOf(bytes);
  if (bytes.byteLength !== STATUS_RECORD_BYTES || view.getUint32(0) !== crc32(bytes.subarray(4)))
    throw new ArchipelagoError('corrupt', 'the leader record in the store is damaged', {
      hint: 'a leader rewrites it',
    });
  const version = view.getUint32(4);
  if (version !== VERSION) {
    const message = `the leader record has version ${version}; this program supports version ${VERSION}`;
    throw new ArchipelagoError('unsupported-version', message, { hint: 'run the version of the other nodes' });
  }
  const [text = ''] = Buffer.from(bytes.subarray(TEXT_AT)).toString().split('\0', 1);
  const [name = '', peerId = '', ...controlAddresses] = text.split(' ');
  return { incarnation: readCounter(view, 8), name, peerId, controlAddresses };
}
