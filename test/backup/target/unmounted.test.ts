/** A directory target whose file system is unmounted during an operation. */
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { listBackups } from '../../../src/backup/history/list.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { DirectoryTarget } from '../../../src/backup/target/directory-target.ts';
import { plainTarget, type Target } from '../../../src/backup/target/target.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { EMPTY } from '../../../src/base/index.ts';
import { backUp, contextOf, imageOf, restoresAs, temporaryDirectory } from '../support.ts';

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

it('does not continue in a copy of the target, and continues when the original is back', async () => {
  const { path, target, unmount, mount } = await start();
  await target.write('damaged/first', EMPTY);
  unmount();
  cpSync(`${path}.away`, path, { recursive: true, preserveTimestamps: true });
  const before = readdirSync(path, { recursive: true });
  const message = `the target directory ${path} was replaced by another directory or mount`;
  await expect(target.write('damaged/second', EMPTY)).rejects.toMatchObject({ code: 'unavailable', message });
  await expect(target.remove('damaged/first')).rejects.toThrow(message);
  await expect(listBackups(contextOf(target))).rejects.toThrow(message);
  expect(readdirSync(path, { recursive: true })).toEqual(before);
  mount();
  await target.write('damaged/second', EMPTY);
  expect(readdirSync(join(path, 'damaged'))).toEqual(['first', 'second']);
});

it('does not create its directory again below a mount point', async () => {
  const { path, target } = await start();
  await target.identity.open();
  renameSync(path, `${path}.away`);
  await expect(target.prepare([])).rejects.toMatchObject({ code: 'unavailable' });
  expect(existsSync(path)).toBe(false);
});
