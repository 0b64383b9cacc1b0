import { it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { remountUnderLoad } from '../support/removable-disk.ts';

requireTools(['root', 'mke2fs', 'losetup'])('a store that is unmounted under load', () => {
  it('loses nothing, leaves its mount point empty, and continues when it is back', async () => {
    await remountUnderLoad(1, 1);
  });
});
