/** Checks that shrinks, trims and removals return their space. */
import { retryUntil } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { emptyStore } from '../empty-store.ts';
import { sleep } from '../wait.ts';
import { verify } from './checks.ts';
import { command, RETRY_MS, send } from './commands.ts';
import { withGuest } from './guest.ts';
import { VolumeViolation } from './model.ts';
import type { Operator } from './operator.ts';
import { complete, create, fill, shrinking } from './steps.ts';

const BLOCK_BYTES = 1 << 20;
const VOLUME_BYTES = 8 * BLOCK_BYTES;
/** For the log and the map pages of a volume. */
const METADATA_BYTES = 1 << 20;
const RECLAIM = { clock: systemClock, timeoutMs: 30_000, intervalMs: 1000 };

/** Removes the volumes of all operators. */
export async function checkSpace(operator: Operator): Promise<void> {
  for (const { name } of await command(operator, operator, 'listVolumes', { query: {} }))
    await command(operator, operator, 'removeVolume', { name, query: { ifExists: true } });
  await command(operator, operator, 'emptyTrash', {});
  await expectAtMost(operator, 0, 'the removal of everything');
  await shrinkAndTrim(operator);
  await expectAtMost(operator, operator.volumes.size * (BLOCK_BYTES + METADATA_BYTES), 'a shrink and two trims');
  for (const volume of operator.volumes) await verify(operator, volume);
  await command(operator, operator, 'setTrashRetention', { body: { retentionMs: 0 } });
  // Unlike the figures above, this does not rely on the cluster's own measurement.
  await emptyStore(operator.site.cluster);
}

/** Leaves three volumes with one block each. They keep their owner, because a release would free the space anyway. */
async function shrinkAndTrim(operator: Operator): Promise<void> {
  const node = operator.anyNode();
  const createFull = async () => {
    const volume = await create(operator, BLOCK_BYTES, VOLUME_BYTES);
    await fill(operator, volume, 0, node);
    return volume;
  };
  await complete(operator, shrinking(operator, await createFull(), BLOCK_BYTES));
  await command(operator, operator, 'emptyTrash', {});
  const trimmed = [await createFull(), await createFull()];
  // Two snapshots compete for one name, so that one is aborted.
  const body = { name: operator.newName('s') };
  await Promise.all(
    trimmed.map(({ name }) =>
      send(operator, operator, 'snapshotVolume', { name, query: {}, body }, { refusals: ['exists'] }),
    ),
  );
  await command(operator, operator, 'removeVolume', { ...body, query: { permanent: true } });
  const range = { offset: BLOCK_BYTES, length: VOLUME_BYTES - BLOCK_BYTES };
  for (const volume of trimmed) await withGuest(operator, volume, (guest) => guest.write(range, 'trim'), node);
}

async function expectAtMost(operator: Operator, maxBytes: number, cause: string): Promise<void> {
  const measure = () => command(operator, operator, 'storeUsage', { query: { maxAgeMs: 0 } });
  const isReclaimed = await retryUntil(RECLAIM, async () => {
    const { cycle } = await command(operator, operator, 'collect', { query: { now: true } });
    while (((await command(operator, operator, 'collectionStatus', {})).last?.cycle ?? 0) < cycle)
      await sleep(RETRY_MS);
    const { totalBytes, objectBytes } = await measure();
    return totalBytes - objectBytes <= maxBytes;
  });
  if (isReclaimed) return;
  const message = `after ${cause}, more than ${maxBytes} bytes are in use: ${JSON.stringify(await measure())}`;
  operator.site.report(new VolumeViolation('space', operator, message));
}
