/** A catalog of records for the volumes of a `RamDirectory`, and the options that refer to them. */
import type { VolumeId } from '../../../src/base/index.ts';
import type { ExportRegistry } from '../../../src/gateway/nbd/client-exports.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { VolumeCatalog } from '../../../src/volume/index.ts';
import { RamVolume } from './ram-device.ts';
import { lengthAnd, type RawClient, requestHeader, uint32 } from './support.ts';

export const SIZE = 4 << 20;

/** A name of the form VOLUME@SUFFIX is a snapshot. The ids start at 1. */
export function createRecords(...names: string[]) {
  const [records, ids] = [new Map<VolumeId, VolumeRecord>(), new Map<string, VolumeId>()];
  const catalog = new VolumeCatalog(records, ids);
  /** `firstName` identifies the record even after a rename. */
  const change = (firstName: string, fields: Partial<VolumeRecord>) => {
    const id = (names.indexOf(firstName) + 1) as VolumeId;
    const before = records.get(id);
    const record = { ...before, ...fields, id } as VolumeRecord;
    catalog.changed(before, record);
    records.set(id, record);
    if (before) ids.delete(before.name);
    ids.set(record.name, id);
  };
  const volumes: Record<string, RamVolume> = {};
  for (const name of names) {
    const originId = ids.get(name.split('@')[0]!) ?? null;
    const kind = originId === null ? 'volume' : 'snapshot';
    change(name, { name, kind, originId, root: null, labels: {}, blockSizeBytes: 4 << 20 });
    volumes[name] = new RamVolume(SIZE, { readOnly: kind === 'snapshot', schedule: setImmediate });
  }
  const registry: ExportRegistry = { catalog, current: async (lookUp) => lookUp(true) };
  return { volumes, registry, change };
}

export const bitmap = (snapshot: string) => `qemu:dirty-bitmap:${snapshot}`;
export const infoRequest = (name: string) => Buffer.concat([lengthAnd(name), Buffer.alloc(2)]);
export const contextRequest = (name: string, ...queries: string[]) =>
  Buffer.concat([lengthAnd(name), uint32(queries.length), ...queries.map(lengthAnd)]);

/** Returns the names that an option lists, or its error message. */
export async function namesOf(client: RawClient, option: number, data?: Uint8Array): Promise<string[] | string> {
  const replies = await client.ask(option, data);
  const last = replies.pop()!;
  return last.type === nbd.REP_ACK ? replies.map((reply) => reply.data.toString('utf8', 4)) : String(last.data);
}

/** Returns the 32-bit words of each chunk, or the error message. */
export async function blockStatus(client: RawClient, flags = 0): Promise<number[][] | string> {
  client.send(requestHeader({ command: nbd.CMD_BLOCK_STATUS, length: SIZE, flags }));
  const chunks: number[][] = [];
  for (;;) {
    const { type, flags, payload } = await client.chunk();
    if (type === nbd.REPLY_ERROR) return payload.toString('utf8', 6);
    chunks.push(Array.from({ length: payload.length / 4 }, (_, word) => payload.readUInt32BE(4 * word)));
    if (flags === nbd.REPLY_FLAG_DONE) return chunks;
  }
}
