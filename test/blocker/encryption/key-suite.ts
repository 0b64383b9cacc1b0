/** The rules for keys and slots, which every persistent driver must follow. */
import { expect, it, onTestFinished } from 'vitest';
import type { NodeStore, UserKey } from '../../../src/blocker/index.ts';
import { generationOf, pattern, readOf } from '../../contract/store-support.ts';
import { strongKey } from '../../support/strong-key.ts';

export interface KeyedPlace {
  open(key?: UserKey): Promise<NodeStore>;
  /** Returns everything that the store holds, by name. */
  dump(): Promise<Record<string, string>>;
  /** Changes a file of a slot, such as `keys/NAME`. Null removes it. */
  damage(key: string, content: string | null): Promise<void>;
}

export const userKey = (text: string): UserKey => ({ file: `${text}.key`, bytes: Buffer.from(strongKey(text)) });
const [FIRST, SECOND] = [userKey('first'), userKey('second')];
const BLOCK = pattern(4096, 7);

export function keySuite(newPlace: () => Promise<KeyedPlace>): void {
  async function open(place: KeyedPlace, key?: UserKey): Promise<NodeStore> {
    const store = await place.open(key);
    onTestFinished(() => store.close());
    return store;
  }

  async function created() {
    const place = await newPlace();
    const store = await open(place, FIRST);
    await store.writeBlock(generationOf(1), 0, BLOCK);
    const [{ id }] = (await store.keys!.list()) as [{ id: string; intactCopies: number }];
    return { place, store, keys: store.keys!, id, slot: `${store.keys!.master.id}.${id}` };
  }

  async function expectOpens(place: KeyedPlace, key: UserKey): Promise<void> {
    const object = (await open(place, key)).immutableObject(generationOf(1), 0);
    expect(Buffer.from(await readOf(object, 0, BLOCK.length)).equals(BLOCK)).toBe(true);
    object.release();
  }

  const refusal = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });

  it('refuses a missing or wrong key without a change', async () => {
    const { place } = await created();
    const before = await place.dump();
    await expect(place.open()).rejects.toMatchObject(refusal('conflict', 'is encrypted, but this node has no key'));
    await expect(place.open(SECOND)).rejects.toMatchObject(refusal('conflict', 'the key in second.key is wrong'));
    expect(await place.dump()).toEqual(before);
  });

  it('refuses a weak key for a new store and for a new slot', async () => {
    const weak = { file: 'weak.key', bytes: Buffer.from('null') };
    const refused = refusal('invalid-argument', 'short or repetitive');
    await expect((await newPlace()).open(weak)).rejects.toMatchObject(refused);
    await expect((await created()).keys.add(weak.bytes)).rejects.toMatchObject(refused);
  });

  it('refuses a key for a plain store without a change', async () => {
    const place = await newPlace();
    expect((await open(place)).keys).toBeUndefined();
    const before = await place.dump();
    await expect(place.open(FIRST)).rejects.toMatchObject(refusal('conflict', 'is not encrypted'));
    expect(await place.dump()).toEqual(before);
  });

  it('gives concurrent creators one store key and one slot, and each store its own', async () => {
    const place = await newPlace();
    const stores = await Promise.all([1, 2, 3].map(() => open(place, FIRST)));
    const ids = new Set(stores.map(({ keys }) => keys!.master.id));
    expect(ids.size).toBe(1);
    expect(Object.keys(await place.dump()).filter((name) => name.startsWith('keys/'))).toHaveLength(1);
    expect(ids).not.toContain((await created()).keys.master.id);
  });

  it('stays encrypted in a new incarnation', async () => {
    const { place, store } = await created();
    await store.beginIncarnation(2);
    expect(await store.incarnation()).toBe(2);
    await expectOpens(place, FIRST);
  });

  it('opens with an added key, and leaves nothing of a removed slot', async () => {
    const { place, keys, id } = await created();
    const added = await keys.add(SECOND.bytes);
    expect(await keys.add(SECOND.bytes)).toEqual({ id: added.id, created: false });
    await keys.remove(id);
    await expectOpens(place, SECOND);
    await expect(place.open(FIRST)).rejects.toMatchObject(refusal('conflict', 'is wrong'));
    expect(Object.keys(await place.dump()).filter((name) => name.includes(id))).toEqual([]);
  });

  it.each([
    ['keys', 'garbage'],
    ['spare-keys', null],
  ])('survives and repairs a lost copy in %s', async (directory, content) => {
    const { place, keys, id, slot } = await created();
    await place.damage(`${directory}/${slot}`, content);
    await expectOpens(place, FIRST);
    expect(await keys.list()).toEqual([{ id, intactCopies: 1 }]);
    await keys.add(FIRST.bytes);
    expect(await keys.list()).toEqual([{ id, intactCopies: 2 }]);
  });

  it('reports the loss of all slots as damage, which an open store can repair', async () => {
    const { place, keys, slot } = await created();
    for (const directory of ['keys', 'spare-keys']) await place.damage(`${directory}/${slot}`, null);
    await expect(place.open(FIRST)).rejects.toMatchObject(refusal('corrupt', 'has no intact key slot'));
    await keys.add(SECOND.bytes);
    await expectOpens(place, SECOND);
  });
}
