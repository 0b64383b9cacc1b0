/** Keys and slots in a directory. Each opening derives a key, which is too slow for the fast tier. */
import { globSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openFileStore, type UserKey } from '../../../src/blocker/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { longOnly } from '../../support/long-only.ts';
import { freshDirectory, removeDirectory } from '../support.ts';
import { keySuite, userKey } from './key-suite.ts';

function newPlace() {
  const directory = freshDirectory();
  onTestFinished(() => removeDirectory(directory));
  const contentOf = (path: string) => (statSync(path).isFile() ? readFileSync(path, 'hex') : '');
  return {
    directory,
    open: (key?: UserKey) => openFileStore({ directory, clusterId: 'cluster', clock: systemClock, key }),
    dump: async () =>
      Object.fromEntries(globSync('**', { cwd: directory }).map((name) => [name, contentOf(`${directory}/${name}`)])),
    damage: async (key: string, content: string | null) =>
      content === null ? rmSync(`${directory}/${key}`) : writeFileSync(`${directory}/${key}`, content),
  };
}

describe('an encrypted directory', () => {
  const key = userKey('key');

  keySuite(async () => newPlace());

  longOnly(it)('has at most eight slots', async () => {
    const store = await newPlace().open(key);
    for (let count = 2; count <= 8; count++) await store.keys!.add(userKey(`key ${count}`).bytes);
    await expect(store.keys!.add(userKey('key 9').bytes)).rejects.toThrow('8 key slots, and the limit is 8');
    expect(await store.keys!.add(key.bytes)).toMatchObject({ created: false });
    await store.close();
  });

  it('is created again after a crash between its slot and its superblock, but never as a plain store', async () => {
    const place = newPlace();
    const first = await place.open(key);
    await first.close();
    for (const name of ['superblock', 'blocks', 'pages', 'volumes', 'syncs'])
      rmSync(`${place.directory}/${name}`, { recursive: true });
    await expect(place.open()).rejects.toMatchObject({ code: 'conflict' });
    const second = await place.open(key);
    expect(second.keys!.master.id).not.toBe(first.keys!.master.id);
    expect(await second.keys!.list()).toHaveLength(1);
    await second.close();
  });

  it.each([
    ['"version":3', '"version":2'],
    ['"keyId"', '"keyIe"'],
    [/"keyId":"./, '"keyId":"g'],
  ])('is refused as damaged with %s changed to %s in its superblock', async (old, changed) => {
    const place = newPlace();
    await (await place.open(key)).close();
    await place.damage('superblock', readFileSync(`${place.directory}/superblock`, 'utf8').replace(old, changed));
    for (const each of [key, undefined]) await expect(place.open(each)).rejects.toMatchObject({ code: 'corrupt' });
  });
});
