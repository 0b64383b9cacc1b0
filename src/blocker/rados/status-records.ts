/** Node status records: one object `note.<digest>` per node, in the maps pool. */
import { createHash } from 'node:crypto';
import { EVEN_WHEN_FULL, NOTE, WRITE_FULL } from './binding.ts';
import type { RadosClient } from './client.ts';
import { radosError } from './errors.ts';
import { readObject, removeObject } from './volume-log.ts';

/** The binding names objects by two integers below 2^53. These are 12 bytes of the hash of the node's name. */
function numbersOf(node: string): [number, number] {
  const digest = createHash('sha256').update(node).digest();
  return [digest.readUIntBE(0, 6), digest.readUIntBE(6, 6)];
}

export function readStatusRecord(client: RadosClient, node: string): Promise<Uint8Array | null> {
  return readObject(client, NOTE, ...numbersOf(node));
}

export async function removeStatusRecord(client: RadosClient, node: string): Promise<void> {
  await removeObject(client, NOTE, ...numbersOf(node));
}

/** Writes even in a full cluster, because a node cannot start without writing its status record. */
export async function writeStatusRecord(client: RadosClient, node: string, record: Uint8Array): Promise<void> {
  const result = await client.run((operation) => {
    operation.kind = NOTE;
    [operation.first, operation.second] = numbersOf(node);
    operation.steps = WRITE_FULL | EVEN_WHEN_FULL;
    operation.bytes = record;
  });
  if (result < 0) throw radosError(result, `writing the status record of node ${node}`);
}
