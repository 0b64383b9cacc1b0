/** Carries out what a clean-up has planned. */
import type { Leftover } from '../../../api/standby-cleanup.ts';
import { ArchipelagoError, forEachBounded } from '../../../base/index.ts';

const PARALLEL_REMOVALS = 4;
const ORDER: readonly Leftover['kind'][] = ['volume', 'snapshot', 'bucket', 'account'];

export interface Removal {
  readonly item: Leftover;
  /** Absent for a spared item. It throws `conflict` or `in-use` if the item has changed since its assessment. */
  readonly remove?: () => Promise<void>;
}

/** Updates the items. `onStep` throws if the job was cancelled. */
export async function carryOut(
  removals: readonly Removal[],
  confirmedKeys: ReadonlySet<string> | null,
  onStep: () => void,
): Promise<void> {
  for (const kind of ORDER) {
    const ofKind = removals.filter(({ item }) => item.kind === kind && item.state === 'planned');
    await forEachBounded(ofKind, PARALLEL_REMOVALS, async ({ item, remove }) => {
      onStep();
      try {
        if (confirmedKeys?.has(item.key) === false)
          throw new ArchipelagoError('conflict', 'it has changed or appeared since the listing');
        await remove!();
        item.state = 'removed';
      } catch (cause) {
        const { code, message } = ArchipelagoError.from(cause, `removing ${item.name}`);
        item.state = code === 'conflict' || code === 'in-use' ? 'spared' : 'failed';
        item.reason = message;
      }
    });
  }
}
