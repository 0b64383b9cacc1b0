/** The registry backup: one object `copy.<set>.<part>` per part, in the maps pool. */
import type { BackupParts, PartName } from '../backup-parts.ts';
import { COPY, EVEN_WHEN_FULL, MAPS_POOL, WRITE_FULL } from './binding.ts';
import type { RadosClient } from './client.ts';
import { radosError } from './errors.ts';
import { batchesOf } from './listing.ts';
import { readObject, removeObject } from './volume-log.ts';

const NAME = /^copy\.([0-9a-f]{16})\.([0-9a-f]{8})$/;

export function backupPartsIn(client: RadosClient): BackupParts {
  return {
    readPart: ({ set, part }) => readObject(client, COPY, set, part),
    async writePart({ set, part }, bytes) {
      const result = await client.run((operation) => {
        operation.kind = COPY;
        operation.first = set;
        operation.second = part;
        // A full cluster needs its registry backup more than any other.
        operation.steps = WRITE_FULL | EVEN_WHEN_FULL;
        operation.bytes = bytes;
      });
      if (result < 0) throw radosError(result, `part ${part} of the registry backup`);
    },
    removePart: ({ set, part }) => removeObject(client, COPY, set, part),
    async listParts() {
      const found: PartName[] = [];
      for await (const lines of batchesOf(client, MAPS_POOL)) {
        for (const line of lines) {
          const [, set, part] = NAME.exec(line) ?? [];
          if (set !== undefined && part !== undefined)
            found.push({ set: Number.parseInt(set, 16), part: Number.parseInt(part, 16) });
        }
      }
      return found;
    },
  };
}
