/** Ages a volume: snapshots alternate with small writes, until a block has more sources than it may keep. */
import { MAX_SOURCES } from '../../../../src/mapper/index.ts';
import { type Guest, withGuest } from '../guest.ts';
import type { Volume } from '../model.ts';
import type { Operator } from '../operator.ts';
import { pick } from '../random.ts';
import { destroy, fill, snapshot } from '../steps.ts';
import type { Activities } from './activity.ts';

const DAYS = MAX_SOURCES + 2;
const KEPT_SNAPSHOTS = 3;
const PAGE_BYTES = 4096;
const STREAM_READ_BYTES = 32 << 10;
const MAX_STREAM_BYTES = 1 << 20;

/** Writes up to a page of the first block. */
function writePage({ prng }: Operator, { blockSize, content }: Volume, guest: Guest): Promise<boolean> {
  const spanBytes = Math.min(blockSize, content.sizeBytes);
  const length = Math.min(spanBytes, pick(prng, [512, PAGE_BYTES, PAGE_BYTES]));
  return guest.write({ offset: prng.below(Math.floor(spanBytes / length)) * length, length });
}

/** Reads sequentially, and sometimes writes into the range that the owner may have read ahead. */
async function stream({ prng }: Operator, { content }: Volume, guest: Guest): Promise<boolean> {
  const length = STREAM_READ_BYTES;
  for (let offset = 0; offset + length <= Math.min(content.sizeBytes, MAX_STREAM_BYTES); offset += length) {
    if (prng.chance(0.15) && !(await guest.write({ offset, length: PAGE_BYTES }))) return false;
    if (!(await guest.read({ offset, length }))) return false;
  }
  return true;
}

export const agingActivities: Activities = {
  age: {
    weight: 6,
    async run(operator, volume) {
      const { prng } = operator;
      const node = operator.exposedNode();
      const faultDay = prng.below(DAYS);
      const kept: Volume[] = [];
      await fill(operator, volume, 0, node);
      for (let day = 0; day < DAYS; day++) {
        kept.push(await snapshot(operator, volume));
        if (day === faultDay) await operator.awaitFault();
        const via = day <= faultDay ? node : undefined;
        await withGuest(operator, volume, (guest) => writePage(operator, volume, guest), via);
        if (kept.length > KEPT_SNAPSHOTS) await destroy(operator, kept.splice(prng.below(kept.length), 1)[0]!);
      }
      await withGuest(operator, volume, (guest) => stream(operator, volume, guest));
    },
  },
};
