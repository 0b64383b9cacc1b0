/** Mapped devices in outages: with `fuse` on this machine, and with `nbd` in User-mode Linux. */
import { join } from 'node:path';
import { afterAll, beforeAll, it } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { bootUml, type UmlGuest } from '../../../chaos/process/uml/guest.ts';
import { quoted } from '../../../src/terminal/text.ts';
import { requireTools } from '../../support/tools.ts';
import { launcherWithTimeLimit, SCENARIOS, VARIANTS } from '../support/device-outages/scenarios.ts';
import { atTestEnd } from '../support/processes.ts';

const timeout = 15 * 60_000;
const GUEST_PROGRAM = join(import.meta.dirname, 'device-outages-guest.ts');

requireTools(['root', 'perl', 'losetup', 'mke2fs'])('a fuse device', () => {
  for (const [title, scenario] of Object.entries(VARIANTS))
    it(title, { timeout }, () => scenario({ atEnd: atTestEnd, driver: 'fuse' }));
});

requireTools(['root', 'perl', 'mke2fs', 'user-mode-linux'])('an nbd device', () => {
  const ending = new Ending();
  let guest: UmlGuest;
  beforeAll(async () => {
    // The guest has no network for the installation.
    await launcherWithTimeLimit();
    guest = await bootUml(ending.add);
    await guest.run(`
      mkfs.ext4 -q -E lazy_journal_init=1,nodiscard /dev/ubda
      mount -o noinit_itable /dev/ubda /mnt`);
  }, timeout);
  afterAll(() => ending.run());

  for (const title of Object.keys(SCENARIOS))
    it(title, { timeout }, async () => {
      await guest.run(
        `TMPDIR=/mnt NODE_COMPILE_CACHE=/run/cache ${process.execPath} ${GUEST_PROGRAM} ${quoted(title)}`,
      );
    });
});
