/** Fake daemons and fake keys. The real ones take a second each. */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { systemClock } from '../../../src/daemon/clock.ts';

export const fakeExecutable = {
  clock: systemClock,
  version: '0.3.0',
  command: [process.execPath, join(import.meta.dirname, 'fake-node.ts')],
  async makeIdentity(path: string) {
    if (!existsSync(path))
      writeFileSync(path, `peer-${basename(dirname(path))}-${randomBytes(4).toString('hex')}`, { mode: 0o600 });
    return readFileSync(path, 'utf8');
  },
};
