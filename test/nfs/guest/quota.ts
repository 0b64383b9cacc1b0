/** Directories at a disk quota, on the mount of the first host of `../store.long.test.ts`. */
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { it, onTestFinished } from 'vitest';
import { MOUNT, UID } from '../../../chaos/process/uml/nfs.ts';
import { openFiles } from '../../blocker/support.ts';
import { done, expectCode, generationOf, owner, pattern } from '../../contract/store-support.ts';

it.each([true, false])('reports no-space for a new directory, shared: %s', async (sharedDirectory) => {
  const mount = `/proc/${Number(readFileSync('/run/host1'))}/root${MOUNT}`;
  const store = await openFiles(`${mount}/quota-${process.pid}-${sharedDirectory}`, { sharedDirectory });
  onTestFinished(() => store.close());
  const volume = await owner(store);
  await volume.sync();
  execSync(`setquota -u ${UID} 0 1 0 0 /srv/nfs`);
  onTestFinished(() => void execSync(`setquota -u ${UID} 0 0 0 0 /srv/nfs`));
  const [generation, bytes] = [generationOf(1), pattern(1, 4096)];
  await expectCode(
    done((waiter) => volume.object(generation, 0).create(0, bytes, waiter)),
    'no-space',
  );
  await expectCode(volume.writePage(generation, 1, bytes), 'no-space');
  await expectCode(store.writeBlock(generation, 1, bytes), 'no-space');
  await expectCode(owner(store, 2), 'no-space');
});
