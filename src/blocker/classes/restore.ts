/** Heals a block object that a move may be copying. */
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectName } from '../store.ts';
import type { ClassPlacement, Copy } from './placement.ts';
import type { Pool } from './pool.ts';

/** A pass is repeated if a move has changed the copies meanwhile. */
const MAX_PASSES = 16;

/**
 * Restores every copy, and searches again until it reads only correct ones: a move can replace a healed copy with one
 * of a damaged source. A move compares both copies after it has created the second, so it either notices the healing,
 * or its copy is found here.
 */
export async function restoreCopies<Of extends Pool>(
  placement: ClassPlacement<Of>,
  name: ObjectName,
  bytes: Uint8Array,
) {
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

async function restoreEach<Of extends Pool>(placement: ClassPlacement<Of>, name: ObjectName, bytes: Uint8Array) {
  for (let pass = 0; pass < MAX_PASSES; pass++) {
    const copies = await placement.findAll(name);
    if (copies.length === 0 && pass === 0) return recreate(placement, name, bytes);
    let isHealed = true;
    for (const copy of copies) {
      const state = pass === 0 ? 'damaged' : await inspect(copy, name, bytes);
      if (state === 'damaged') await copy.pool.restore(name, bytes);
      isHealed &&= state === 'correct';
    }
    if (isHealed) return;
  }
  throw new ArchipelagoError('io-error', `object ${name.generation}/${name.index} still differs after its healing`, {
    hint: 'see `ceph health detail`',
  });
}

async function inspect<Of extends Pool>({ pool, sizeBytes }: Copy<Of>, name: ObjectName, bytes: Uint8Array) {
  const expected = new Uint8Array(Math.max(sizeBytes, bytes.byteLength));
  const stored = new Uint8Array(expected.byteLength);
  expected.set(bytes);
  if (!(await pool.read(name, stored))) return 'missing';
  return Buffer.compare(stored, expected) === 0 ? 'correct' : 'damaged';
}

/** A missing object returns to the class of its generation, if that is known and usable. */
async function recreate<Of extends Pool>(placement: ClassPlacement<Of>, name: ObjectName, bytes: Uint8Array) {
  const { defaultPool } = placement;
  const className = (placement.guess(name.generation, null) ?? defaultPool).className;
  const pool = await placement.poolForNew(className).catch(() => defaultPool);
  await pool.restore(name, bytes);
  await placement.confirmOpen(pool);
}
