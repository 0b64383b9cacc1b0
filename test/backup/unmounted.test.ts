/** A directory target whose file system is unmounted during an operation. */
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { listBackups } from '../../src/backup/list.ts';
import { removeBackups } from '../../src/backup/remove.ts';
import { DirectoryTarget } from '../../src/backup/target/directory-target.ts';
import { plainTarget, type Target } from '../../src/backup/target/target.ts';
import { verifyBackups } from '../../src/backup/verify.ts';
import { EMPTY } from '../../src/base/index.ts';
import { backUp, contextOf, imageOf, restoresAs, temporaryDirectory } from './support.ts';

async function start() {
  const path = join(temporaryDirectory(), 'mount');
  const id = await backUp(plainTarget(new DirectoryTarget(path)), imageOf(1));
  const unmount = () => {
    renameSync(path, `${path}.away`);
    mkdirSync(path);
    writeFileSync(join(path, 'NOT_MOUNTED'), '');
  };
  const mount = () => {
    rmSync(path, { recursive: true });
    renameSync(`${path}.away`, path);
  };
  return { path, id, target: plainTarget(new DirectoryTarget(path)), unmount, mount };
}

it('fails a verification and a listing, and writes nothing to the mount point', async () => {
  const { path, target, unmount, mount } = await start();
  const read: Target['read'] = (key, maxBytes) => {
    if (key.startsWith('manifests/') && readdirSync(path).length > 1) unmount();
    return target.read(key, maxBytes);
  };
  await expect(verifyBackups([], contextOf({ ...target, read }))).rejects.toMatchObject({ code: 'unavailable' });
  mount();
  await expect(listBackups(contextOf({ ...target, read }))).rejects.toMatchObject({ code: 'unavailable' });
  await expect(target.write('damaged/marker', EMPTY)).rejects.toMatchObject({ code: 'unavailable' });
  expect(readdirSync(path)).toEqual(['NOT_MOUNTED']);
});

it('prunes nothing if only the listings of the manifests find the mount point', async () => {
  const { id, target, unmount, mount } = await start();
  async function* list(directory: string, prefix?: string) {
    if (directory === 'manifests') unmount();
    try {
      yield* target.list(directory, prefix);
    } finally {
      if (directory === 'manifests') mount();
    }
  }
  await expect(removeBackups([], contextOf({ ...target, list }))).rejects.toMatchObject({ code: 'unavailable' });
  expect(await restoresAs(target, id, imageOf(1))).toBe(true);
});
