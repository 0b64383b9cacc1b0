/**
 * The registry backups in the store: damage to them, and which states they hold. This reads them without the product's
 * reader, which is under test.
 */
import { gunzipSync } from 'node:zlib';
import type { PartName } from '../../../../src/blocker/index.ts';
import type { ChangesOrigin } from '../../../../src/recovery/registry-backup/format.ts';
import type { RegistryState } from '../cluster/registry-log.ts';
import type { Run } from '../run.ts';

/** The newest state that the store's intact backups hold; null if there is none. */
export async function newestStoredState(run: Run): Promise<RegistryState | null> {
  let newest: RegistryState | null = null;
  for (const { set, part } of await run.cluster.faults.store.backups.listParts()) {
    const whole = part === 0 ? await originOf(run, { set, part }) : null;
    if (whole === null) continue;
    // The changes of a run never fill their first part.
    const changes = await originOf(run, { set, part: 1 });
    const state = run.cluster.log.stateAt(
      changes?.base === whole.index && changes.term === whole.term ? changes : whole,
    );
    if (newest === null || state.position > newest.position) newest = state;
  }
  return newest;
}

async function originOf(run: Run, name: PartName): Promise<ChangesOrigin | null> {
  try {
    const bytes = await run.cluster.faults.plaintext.backups.readPart(name);
    return bytes && JSON.parse(gunzipSync(bytes).toString().split('\n', 1)[0]!);
  } catch {
    // The part is damaged.
    return null;
  }
}

/** Returns the function that puts the backups back as they are now. */
export async function keepStoredBackups({ cluster: { faults } }: Run): Promise<() => Promise<unknown>> {
  const { backups: copies } = faults.store;
  const parts = await Promise.all(
    (await copies.listParts()).map(async (name) => ({ name, bytes: (await copies.readPart(name))! })),
  );
  return () => Promise.all(parts.map(({ name, bytes }) => faults.replacePart(name, bytes)));
}

/** Deletes all backups, or deletes or damages one part. What is left may be the stale backup of an earlier leader. */
export async function damageStoredBackups(run: Run): Promise<void> {
  const { faults } = run.cluster;
  const { backups: copies } = faults.store;
  const parts = await copies.listParts();
  const name = run.pick(parts);
  if (name === undefined) return;
  const origin = await originOf(run, name);
  const what = `${name.part === 0 ? 'whole' : 'changes'} up to #${origin && run.cluster.log.stateAt(origin).position}`;
  const kind = run.random.below(4);
  if (kind === 0) {
    run.note('all registry backups are missing');
    for (const part of parts) await copies.removePart(part);
  } else if (kind === 1) {
    run.note('missing registry backup', what);
    await copies.removePart(name);
  } else {
    run.note('damaged registry backup', what);
    const bytes = (await copies.readPart(name))!;
    await faults.replacePart(name, bytes.subarray(0, bytes.byteLength >> 1));
  }
}
