/** The storage classes of restored buckets and objects. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { openMemoryStore } from '../../../src/blocker/index.ts';
import { Site } from './site.ts';

it('restores the given class, else the recorded one if the cluster has it', async () => {
  const target = { ...new MemoryFiles().connect(), isEncrypted: true };
  await target.identity.initialize();
  async function siteWith(names: string[] | null) {
    const store = openMemoryStore({ hasClasses: names !== null });
    for (const name of names ?? []) await store.classes!.add({ name, pool: name });
    return new Site(target, store);
  }
  const site = await siteWith(['cold']);
  await site.createBucket('anna/box', { class: 'cold' });
  const data = await site.put('anna/box/cold', randomBytes(64 << 10), { class: 'cold' });
  await site.put('anna/box/plain', data);
  const backup = await site.backUp();

  /** Returns the classes of the bucket and of both objects, and the number of notes. */
  async function restore(names: string[] | null, given?: string) {
    const fresh = await siteWith(names);
    const { changed } = await fresh.restore(backup, { class: given });
    const classes = [(await fresh.look('anna/box')).container!.class];
    for (const path of ['anna/box/cold', 'anna/box/plain']) {
      const object = (await fresh.look(path)).object!;
      const found = await fresh.cluster.store.classes?.locate(object.pieces![0]!.block!);
      expect(found?.className ?? 'default').toBe(object.class ?? 'default');
      expect((await fresh.get(path))!.equals(data)).toBe(true);
      classes.push(object.class);
    }
    expect((await fresh.check()).problems).toEqual([]);
    return [...classes, changed.count];
  }
  expect(await restore(['cold'])).toEqual(['cold', 'cold', undefined, 0]);
  expect(await restore(['cold', 'fast'], 'fast')).toEqual(['fast', 'fast', 'fast', 0]);
  expect(await restore([])).toEqual([undefined, undefined, undefined, 1]);
  expect(await restore(null)).toEqual([undefined, undefined, undefined, 0]);
  await expect(restore([], 'fast')).rejects.toThrow("there is no class 'fast'");
});
