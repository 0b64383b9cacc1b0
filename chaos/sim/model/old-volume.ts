/** A volume that an old release has left in the registry and the store, before the first node of a run starts. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { decodeResult, encodeCommand } from '../../../src/registry/codec.ts';
import { type Command, type CommandValues, FLOOR_LEVEL } from '../../../src/registry/index.ts';
import { type OldGenerations, writeOldVolume } from '../../fixtures/old-volume.ts';
import { BLOCK_BYTES, bytesOf, CELL_BYTES, MAX_BLOCKS, offsetOf, ZEROS } from './cells.ts';
import { VERSION } from './cluster/config.ts';
import type { Run } from './run.ts';

const NODE = 'n1';
const CREATED_AT = new Date(0).toISOString();

export async function addOldVolume(run: Run): Promise<OldGenerations> {
  const { cluster, model } = run;
  const commit = <Type extends Command['type']>(command: Extract<Command, { type: Type }>): CommandValues[Type] => {
    const result = decodeResult(command.type as Type, cluster.log.commit(encodeCommand(command)));
    if ('error' in result) throw ArchipelagoError.fromBody(result.error);
    return result.ok;
  };
  const member = { name: NODE, peerId: `peer${NODE}`, controlAddresses: [], dataAddresses: [], version: VERSION };
  const { livenessEpoch } = commit<'startNode'>({ type: 'startNode', ...member });
  const disk = { name: 'old', sizeBytes: MAX_BLOCKS * BLOCK_BYTES, labels: {} };
  const fields = { blockSizeBytes: BLOCK_BYTES, importer: null, createdAt: CREATED_AT };
  const { id, epoch: unowned } = commit<'create'>({ type: 'create', ...disk, ...fields });
  const { record, generation } = commit<'acquire'>({ type: 'acquire', id, node: NODE, livenessEpoch, epoch: unowned });
  const { epoch } = record;
  run.note('old volume', `id ${id}`);
  model.addDisk({ ...disk, id, kind: 'volume', originId: null }, ZEROS);
  const content = model.contentOf({ logId: id });
  const cells = new Map(ZEROS.map((_, cell) => [offsetOf(cell) / CELL_BYTES, cell]));
  const generations = await writeOldVolume({
    ...{ store: cluster.storeOf(NODE), prng: run.random, id, epoch, generation, blockBytes: BLOCK_BYTES },
    sectors: [...cells.keys()].sort((a, b) => a - b),
    write(sector) {
      const value = run.uniqueNumber();
      content.cells = content.cells.with(cells.get(sector)!, [value]);
      content.written.add(cells.get(sector)!);
      return bytesOf(value);
    },
    snapshot(root) {
      const next = commit<'reserveGeneration'>({ type: 'reserveGeneration', id, epoch });
      const taken = { id, epoch, generation: next, name: 'old-snapshot', root, createdAt: CREATED_AT };
      const snapshot = commit<'snapshot'>({ type: 'snapshot', ...taken });
      commit<'remove'>({ type: 'remove', id: snapshot.id, epoch: snapshot.epoch });
      return next;
    },
  });
  // A real node does this before it serves.
  commit<'raiseLevel'>({ type: 'raiseLevel', level: FLOOR_LEVEL });
  return generations;
}
