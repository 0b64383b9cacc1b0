/** A backup tool that dies between `fsfreeze --freeze` and `--unfreeze` leaves its file system frozen. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { unmount } from '../../../src/integrations/host-device/mounts.ts';
import { requireTools } from '../../support/tools.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';

requireTools(['root', 'losetup', 'mke2fs'])('an unmount', () => {
  it('thaws a file system with its last mount, and not before', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'frozen-'));
    const [disk, staging, pod] = [join(directory, 'disk'), join(directory, 'staging'), join(directory, 'pod')];
    for (const path of [staging, pod]) mkdirSync(path);
    await run('mke2fs', ['-q', '-t', 'ext4', disk, '8M']);
    const device = (await run('losetup', ['--find', '--show', disk])).trim();
    atTestEnd(async () => {
      const script = 'mount "$0" "$1"; fsfreeze --unfreeze "$1"; umount --all-targets "$0"; losetup --detach "$0"';
      await runToEnd('sh', ['-c', script, device, staging]);
      rmSync(directory, { recursive: true });
    });
    const freeze = async () => (await runToEnd('fsfreeze', ['--freeze', staging])).stderr;
    await run('mount', [device, staging]);
    await run('mount', ['--bind', staging, pod]);
    expect(await freeze()).toBe('');

    await unmount(pod);
    expect(await freeze(), 'it is still frozen').toMatch(/busy/);
    await unmount(staging);
    await run('mount', [device, staging]);
    expect(await freeze(), 'it has been thawed').toBe('');
  });
});
