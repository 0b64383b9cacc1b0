import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { configOf } from '../../../chaos/sim/model/cluster/config.ts';
import { checkAccess } from '../../../src/setup/host/access.ts';

it('reports a crash of the check as an internal error, not as a timeout', async () => {
  // Node refuses to start with this option.
  vi.stubEnv('NODE_OPTIONS', '--no-such-option');
  onTestFinished(() => void vi.unstubAllEnvs());
  const config = configOf('n1', { collectsByItself: false });
  const user = { name: 'nobody', uid: 65534, gid: 65534 };
  await expect(checkAccess(config, user, true, new ManualClock())).rejects.toMatchObject({
    code: 'internal',
    message: expect.stringContaining('ended with status 9'),
  });
});
