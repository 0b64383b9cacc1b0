/** Heals a block object that a move may be copying. */
import type { ObjectName } from '../store.ts';
import type { Placement } from './placement.ts';
import type { Pool } from './pool.ts';

/**
 * Restores every copy, and searches again until it finds no other. A move compares both copies after it has created the
 * second, so it either notices the healing, or its copy is found here. A new run can replace a copy that was healed.
 */
export async function restoreCopies<Of extends Pool>(placement: Placement<Of>, name: ObjectName, bytes: Uint8Array) {
  await placement.refresh();
  if (!placement.hasClasses) {
    await placement.defaultPool.restore(name, bytes);
    await placement.refresh();
    if (!placement.hasClasses) return;
  }
  for (let revision = -1; revision !== placement.list.revision; await placement.refresh()) {
    revision = placement.list.revision;
    await restoreEach(placement, name, bytes);
  }
}

async function restoreEach<Of extends Pool>(placement: Placement<Of>, name: ObjectName, bytes: Uint8Array) {
  const healed = new Set<Of>();
  for (;;) {
    const pools = (await placement.findAll(name)).map(({ pool }) => pool);
    if (pools.length === 0 && healed.size === 0) return recreate(placement, name, bytes);
    const pending = pools.filter((pool) => !healed.has(pool));
    if (pending.length === 0) return;
    for (const pool of pending) {
      await pool.restore(name, bytes);
      healed.add(pool);
    }
  }
}

/** A missing object returns to the class of its generation, if that is known and usable. */
async function recreate<Of extends Pool>(placement: Placement<Of>, name: ObjectName, bytes: Uint8Array) {
  const { defaultPool } = placement;
  const className = (placement.guess(name.generation, null) ?? defaultPool).className;
  const pool = await placement.poolForNew(className).catch(() => defaultPool);
  await pool.restore(name, bytes);
  await placement.confirmOpen(pool);
}
