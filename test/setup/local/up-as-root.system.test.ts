/** `up` as root, in a directory that another user can write to. */
import { existsSync, lchownSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { down } from '../../../src/setup/local/down.ts';
import { up } from '../../../src/setup/local/up.ts';
import { temporaryDirectory } from '../../e2e/support/clients.ts';
import { atTestEnd } from '../../e2e/support/processes.ts';
import { requireTools } from '../../support/tools.ts';
import { fakeExecutable } from './fakes.ts';

const environment = { ...fakeExecutable, note: () => undefined, progress: () => undefined };
const ceph = { conf: null, user: null, mapsPool: null, blocksPool: null, namespace: null };
const DEFAULTS = { nodes: 1, store: null, ceph, listen: null, storeDirectory: null, keepLevel: false, timeoutMs: null };

requireTools(['root'])('the first up as root', () => {
  it('follows its own symbolic links, but not those of another user', async () => {
    const directory = temporaryDirectory();
    const start = () => up({ ...DEFAULTS, directory }, environment, new AbortController().signal);
    const [store, elsewhere] = [join(directory, 'store'), join(directory, 'elsewhere')];
    mkdirSync(elsewhere);
    symlinkSync(elsewhere, store);
    lchownSync(store, 65534, 65534);
    await expect(start()).rejects.toMatchObject({
      code: 'conflict',
      message: `${store} is a symbolic link that belongs to another user`,
    });
    expect([readdirSync(elsewhere), existsSync(join(directory, 'n1'))]).toEqual([[], false]);
    lchownSync(store, 0, 0);
    atTestEnd(() => down(directory, environment));
    expect(await start()).toMatchObject({ started: ['n1'] });
  });
});
